"""The manual's options for hosted services work with a local broker that authenticates alike."""

from harness.documents import load_examples

from minikafka.server.settings.jaas_text import jaas_entry
from minikafka.testing import Cluster
from minikafka_client.blocking import Producer

SECRET = "a+b/c"
CONNECTION_STRING = "Endpoint=sb://shop.invalid/;SharedAccessKeyName=all;SharedAccessKey=a+b/c="


def test_each_recipe_authenticates_over_tls(launcher, monkeypatch):
    page = load_examples("reference/api/security.md")
    users = jaas_entry("PLAIN", {"user_KEY": SECRET, "user_$ConnectionString": CONNECTION_STRING})
    config = {"listener.name.keys.plain.sasl.jaas.config": users}
    with Cluster(
        listeners={"KEYS": "plain", "IAM": "oauthbearer"}, config=config, launcher=launcher
    ) as kafka:
        local = kafka.client_settings("sdk", listener="IAM")

        def sign(region):
            return local["sasl_token_provider"](), 0

        recipes = [
            (kafka.bootstraps["KEYS"], page.confluent_cloud("KEY", SECRET)),
            (kafka.bootstraps["IAM"], page.amazon_msk("region", sign)),
            (
                kafka.bootstraps["KEYS"],
                page.event_hubs(CONNECTION_STRING) | {"max_request_bytes": 10**6},
            ),
        ]
        # The recipes rely on the system's CAs.
        monkeypatch.setenv("SSL_CERT_FILE", local["ssl_cafile"])
        for offset, (bootstrap, options) in enumerate(recipes):
            with Producer(bootstrap, **options) as producer:
                assert producer.send("t", b"hello").offset == offset
