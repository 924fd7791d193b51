"""Every security option takes effect or fails at startup, and an unused one causes a warning.

The first test fails for any ignored setting that nobody has classified below.
"""

from fnmatch import fnmatch

import pytest
from harness.security.certificates import Identity
from harness.security.logins import OAUTHBEARER, PLAIN

from minikafka.runtime.clock import WallClock
from minikafka.runtime.tasks import Scope
from minikafka.server.node.configuration import load
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.node import NodeSecurity
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.document import configuration_document
from minikafka.server.settings.keys.accepted import accepted_settings
from minikafka.server.settings.keys.sasl import JWT_RETRIEVER, system_properties
from minikafka.server.settings.topic import TopicSettings

ALWAYS_REFUSED = {
    "alter.config.policy.class.name",
    "client.quota.callback.class",
    "create.topic.policy.class.name",
    "principal.builder.class",
}
REFUSED_IF_USED = {
    "sasl.client.callback.handler.class",
    "sasl.login.class",
    "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.jwt.validator.class",
    "security.providers",
    "ssl.engine.factory.class",
    "ssl.keymanager.algorithm",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.provider",
    "ssl.secure.random.implementation",
    "ssl.trustmanager.algorithm",
    "ssl.truststore.type",
}
HARMLESS = {
    "They apply only to GSSAPI, which fails at startup.": "sasl.kerberos.*",
    "They apply only to client assertions, whose files fail at startup.": """
        sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.*
        sasl.oauthbearer.assertion.private.key.passphrase sasl.oauthbearer.assertion.template.file
        """,
    "They time the node's own token requests.": """
        sasl.login.*.timeout.ms sasl.login.refresh.* sasl.login.retry.*""",
    "Kafka's validator reads the scope but does not check it.": "sasl.oauthbearer.scope.claim.name",
    "Ignoring it opens fewer listeners before the ACLs are loaded.": "early.start.listeners",
    "They enable features that minikafka never offers.": """
        unstable.* transaction.two.phase.commit.enable telemetry.max.bytes remote.*
        *local.retention.* follower.fetch.last.tiered.offset.enable group.share.assignors
        group.share.persister.class.name log.remote.copy.lag.* group.share.dlq.manager.class.name
        group.streams.assignors group.streams.num.warmup.replicas
        group.streams.topology.description.plugin.class *.assignor.offload.enable""",
    "They configure metrics.": "*metrics.* metric.reporters controller.performance.*",
    "They tune threads, buffers and timers.": """
        *.threads *.threads.per.data.dir *.buffer.* *.linger.ms *.purge.interval.requests
        queued.max.requests socket.connection.setup.*
        internal.metadata.* server.max.startup.time.ms
        group.*.interval.ms""",
}

ROOT = Identity("CN=root")
OWN = "listener.name.client."
NO_SECURITY = {
    "listeners": "CLIENT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
    "listener.security.protocol.map": "CLIENT:PLAINTEXT,PLAINTEXT:PLAINTEXT",
}
SERVER_TLS = {
    **NO_SECURITY,
    **Identity("CN=broker", ROOT).inline(),
    "listener.security.protocol.map": "CLIENT:SSL,PLAINTEXT:PLAINTEXT",
}
MUTUAL_TLS = SERVER_TLS | {"ssl.client.auth": "required"}
EVERYTHING = {
    **SERVER_TLS,
    "listener.security.protocol.map": "CLIENT:SASL_SSL,PLAINTEXT:PLAINTEXT",
    "ssl.truststore.certificates": ROOT.pem,
    "inter.broker.listener.name": "CLIENT",
    "sasl.enabled.mechanisms": "OAUTHBEARER,PLAIN",
    "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
    "sasl.oauthbearer.token.endpoint.url": "https://127.0.0.1:1/token",
    OWN + "plain.sasl.jaas.config": f"{PLAIN} user_a=hush;",
    OWN + "oauthbearer.sasl.jaas.config": f"{OAUTHBEARER} clientId=a clientSecret=hush;",
    OWN + "oauthbearer.sasl.login.callback.handler.class": JWT_RETRIEVER,
}


def start(values: dict[str, str], **environ: str) -> NodeSecurity:
    settings = load(values, environ=environ).settings(system_properties(environ))
    return NodeSecurity(settings, WallClock(), Scope("test", print))


def warnings_about(name: str, caplog) -> int:
    assert "hush" not in caplog.text
    return sum(name in each.message for each in caplog.records if each.levelname == "WARNING")


def test_every_ignored_setting_is_classified() -> None:
    tables = accepted_settings(), BrokerSettings.declarations, TopicSettings.declarations
    ignored = {key for table in tables for key, each in table.items() if not each.acted_upon}
    patterns = " ".join(HARMLESS.values()).split()
    harmless = {key for key in ignored if any(fnmatch(key, each) for each in patterns)}
    assert ignored - harmless == ALWAYS_REFUSED | REFUSED_IF_USED
    assert [each for each in patterns if not any(fnmatch(key, each) for key in ignored)] == []


def test_the_manual_lists_no_refused_setting_as_one_without_an_effect() -> None:
    page = configuration_document()
    assert {key for key in ALWAYS_REFUSED | REFUSED_IF_USED if f"| `{key}` |" not in page} == set()


@pytest.mark.parametrize("key", sorted(ALWAYS_REFUSED))
def test_classes_that_every_listener_would_use_always_fail(key: str) -> None:
    with pytest.raises(SettingError, match=key):
        start(NO_SECURITY | {key: "com.example.Strict"})


@pytest.mark.parametrize("key", sorted(REFUSED_IF_USED))
def test_unsupported_setting_fails_only_where_it_is_used(key: str, caplog) -> None:
    forms = [key, OWN + key] + [f"{OWN}oauthbearer.{key}"] * key.startswith("sasl.")
    running = start(EVERYTHING)
    is_class = key.endswith(".class")
    if is_class:  # As in Kafka, a class without a prefix must exist even if nothing uses it.
        with pytest.raises(SettingError, match=key):
            start(NO_SECURITY | {forms.pop(0): "com.example.Strict"})
    for form in forms[:1] if key == "security.providers" else forms:
        changed = EVERYTHING | {form: "com.example.Strict"}
        with pytest.raises(SecurityConfigError, match=key):
            start(changed)
        with pytest.raises(SecurityConfigError, match=key):
            running.validate(BrokerSettings.parse(changed), [form])
    start(NO_SECURITY | {forms[0]: "com.example.Strict"})
    start(EVERYTHING | {f"listener.name.other.{key}": "com.example.Strict"})
    assert warnings_about(key, caplog) == 2


def test_javas_defaults_and_unrelated_options_are_accepted_silently(caplog) -> None:
    defaults = {key: accepted_settings()[key].default_text for key in REFUSED_IF_USED}
    values = {key: text for key, text in defaults.items() if text is not None}
    values |= {"ssl.secure.random.implementation": "SHA1PRNG", "ssl.protocol": "TLSv1.2"}
    start(
        EVERYTHING | values,
        KAFKA_OPTS="-Xmx1g -Djava.net.preferIPv4Stack=true -Djavax.net.debug=ssl "
        "-Dcom.sun.net.ssl.checkRevocation=false -Djdk.tls.ephemeralDHKeySize=2048 "
        "-Djdk.tls.client.protocols=TLSv1.2",
    )
    assert [each.message for each in caplog.records if "unsigned" not in each.message] == []


@pytest.mark.parametrize(
    ("option", "needs_peers"),
    [
        ("com.sun.net.ssl.checkRevocation=true", True),
        ("com.sun.security.enableCRLDP=true", True),
        ("ocsp.enable=true", True),
        ("jdk.certpath.disabledAlgorithms=RSA", True),
        ("javax.net.ssl.trustStore=/absent", True),
        ("javax.net.ssl.trustStoreType=PKCS11", True),
        ("javax.net.ssl.trustStoreProvider=BCFIPS", True),
        ("java.security.properties=/strict", False),
        ("jdk.tls.namedGroups=secp384r1", False),
        ("jdk.tls.server.protocols=TLSv1.3", False),
    ],
)
@pytest.mark.parametrize("variable", ["KAFKA_OPTS", "KAFKA_JMX_OPTS", "JAVA_TOOL_OPTIONS"])
def test_jvm_option_fails_only_where_it_is_used(variable, option, needs_peers, caplog) -> None:
    name, environ = "-D" + option.partition("=")[0], {variable: f"-D{option}"}
    with pytest.raises(SecurityConfigError, match=name):
        start(MUTUAL_TLS if needs_peers else SERVER_TLS, **environ)
    start(SERVER_TLS if needs_peers else NO_SECURITY, **environ)
    assert warnings_about(name, caplog) == 1


@pytest.mark.parametrize(
    ("variable", "using", "not_using"),
    [
        ("KAFKA_SSL_TRUSTSTORE_FILENAME", MUTUAL_TLS, SERVER_TLS),
        ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", MUTUAL_TLS, SERVER_TLS),
        ("KAFKA_SSL_KEYSTORE_FILENAME", SERVER_TLS, NO_SECURITY),
        ("KAFKA_SSL_KEY_CREDENTIALS", SERVER_TLS, NO_SECURITY),
    ],
)
def test_missing_file_of_an_image_fails_only_where_it_is_used(variable, using, not_using, caplog):
    with pytest.raises(SecurityConfigError, match=f"{variable}=.*/absent does not exist"):
        start(using, **{variable: "/absent"})
    start(not_using, **{variable: "/absent"})
    assert warnings_about(variable, caplog) == 1


@pytest.mark.parametrize(
    ("values", "options", "expected"),
    [
        (
            {OWN + "oauthbearer.sasl.jaas.config": f"{OAUTHBEARER} ssl.provider=BCJSSE;"},
            "",
            "ssl.provider=BCJSSE",
        ),
        ({}, "-Djavax.net.ssl.trustStore=/absent", "provider: -Djavax.net.ssl.trustStore=/absent"),
        ({}, f"-Dorg.apache.kafka.disallowed.login.modules={PLAIN.split()[0]}", "PlainLogin"),
        ({}, f"-Dorg.apache.kafka.allowed.login.modules={PLAIN.split()[0]}", "OAuthBearerLogin"),
    ],
)
def test_other_options_that_cannot_take_effect_fail(values, options, expected) -> None:
    with pytest.raises(SecurityConfigError, match=expected):
        start(EVERYTHING | values, KAFKA_OPTS=options)


@pytest.mark.parametrize(
    ("key", "value", "named"),
    [
        ("ssl.client.auth", "required", ""),  # It does not apply to SASL_SSL.
        ("listener.name.clinet.ssl.client.auth", "required", ""),
        (OWN + "plain.ssl.client.auth", "required", ""),
        (OWN + "authorizer.class.name", "Strict", ""),
        (OWN + "scram-sha-256.sasl.jaas.config", "hush", ""),
        ("sasl.jaas.config", "hush", ""),
        ("super.users", "User:a", ""),
        (OWN + "plain.sasl.jaas.config", f"{PLAIN} users_a=hush;", "users_a"),
    ],
)
def test_option_that_kafka_ignores_too_is_reported_once(key, value, named, caplog) -> None:
    running = start(EVERYTHING)
    for _ in range(2):
        running.reconfigure(BrokerSettings.parse(EVERYTHING | {key: value}))
    assert warnings_about(named or key, caplog) == 1
    start(EVERYTHING | {key: value})
    assert warnings_about(named or key, caplog) == 2


@pytest.mark.parametrize("client_auth", ["required", "requested"])
def test_checking_clients_needs_a_trust_store(client_auth, caplog) -> None:
    asking = SERVER_TLS | {"ssl.client.auth": client_auth}
    with pytest.raises(SecurityConfigError, match=r"CLIENT.*Set ssl\.truststore\.location"):
        start(asking)
    with pytest.raises(SecurityConfigError, match=r"CLIENT.*Set ssl\.truststore\.location"):
        start(SERVER_TLS).validate(BrokerSettings.parse(asking))
    start(asking | {"ssl.truststore.certificates": ROOT.pem})
    assert caplog.text == ""
