"""Tests `minikafka registry` and `minikafka up --registry` as processes, over HTTP."""

import json
import signal
import socket
import subprocess
import sys
from base64 import b64encode

import pytest
from cluster.cli.test_up import Up
from harness.brokers.broker import PROJECT, RunningBroker
from harness.schemas.registry_process import RunningRegistry, registering
from harness.schemas.registry_requests import HttpRegistry, record
from harness.security.certificates import Identity, client_context
from harness.tools.commands import Commands
from harness.tools.console import ConsoleClient

from minikafka.cli.commands.console import arguments
from minikafka.cli.commands.console import command as console_command
from minikafka.registry.api.access import Access
from minikafka.registry.api.bodies import BODY_MAX_BYTES
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.testing import Cluster
from minikafka.text.properties import format_properties
from minikafka.text.variables import REGISTRY_VARIABLE

A = record("R", "a")


@pytest.fixture(scope="module")
def registry(shared_broker, tmp_path_factory):
    output = tmp_path_factory.mktemp("registry") / "output"
    with RunningRegistry(shared_broker.bootstrap, output, "--topic", "_schemas-http") as running:
        yield running


def basic(credentials: str) -> dict[str, str]:
    return {"Authorization": f"Basic {b64encode(credentials.encode()).decode()}"}


def test_media_types_are_negotiated(registry):
    assert registry.url.startswith("http://127.0.0.1:")
    for media_type in ("application/json", "application/vnd.schemaregistry+json"):
        headers = {"Content-Type": f"{media_type}; charset=utf-8", "Accept": media_type}
        client = HttpRegistry(registry.url, headers)
        assert client.register("a%2Fb%25", A) == 1
        assert client.response_headers["Content-Type"] == media_type
    assert registry.get("/subjects/a%2Fb%25/versions/1/schema") == json.loads(A["schema"])
    assert registry.response_headers["Content-Type"] == "application/vnd.schemaregistry.v1+json"
    assert "a/b%" in registry.get("//subjects")
    assert (registry.get("/"), registry.ask("HEAD", "/subjects")) == ({}, None)
    newer = HttpRegistry(registry.url, {"Confluent-Accept-Unknown-Properties": "true"})
    assert sorted(newer.get("/schemas/ids/1")) == ["guid", "schema"]


def test_every_error_is_well_formed_and_logged_in_one_line(registry):
    assert registry.get("/v1/metadata/id") == registry.get("/a%0Ab") == Code.NO_SUCH_ROUTE
    assert registry.ask("PATCH", "/config", {}) == Code.METHOD_NOT_ALLOWED
    form = HttpRegistry(registry.url, {"Content-Type": "application/x-www-form-urlencoded"})
    assert form.register("s", A) == Code.UNSUPPORTED_MEDIA_TYPE
    assert registry.register("s", b" " * (BODY_MAX_BYTES + 1)) == Code.SCHEMA_TOO_LARGE
    assert registry.register("first%0Asecond", A) == Code.INVALID_SUBJECT
    registry.wait_for(r"POST /subjects/first%0Asecond/versions from .*'first\\nsecond'")
    assert "Traceback" not in registry.output.read_text()


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": "https://example.com"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "cross-site"},
        {"Host": "example.com", "Origin": "http://example.com"},
        {"Host": "example.com"},
    ],
)
def test_pages_of_other_sites_are_refused(registry, headers):
    page = HttpRegistry(registry.url, headers)
    assert page.get("/subjects") == page.register("from-a-page", A) == Code.FORBIDDEN
    assert "from-a-page" not in registry.get("/subjects")


@pytest.mark.parametrize("host", ["host.docker.internal:8081", "schema-registry", "0.0.0.0:8081"])
def test_loopback_accepts_the_names_that_containers_use_except_from_browsers(host):
    access = Access("127.0.0.1", None)
    access.check({"Host": host})
    for of_browser in ({"Origin": f"http://{host}"}, {"User-Agent": "Mozilla/5.0 (X11)"}):
        with pytest.raises(RegistryError):
            access.check({"Host": host, **of_browser})


def test_public_address_accepts_any_name_except_from_browsers():
    access = Access("0.0.0.0", None)
    access.check({"Host": "registry:8081"})
    with pytest.raises(RegistryError):
        access.check({"Host": "example.com", "Origin": "http://example.com"})


@pytest.mark.parametrize(
    ("of_file", "words", "expected"),
    [
        ("http://a", [], ("http://a", True)),
        ("http://a/,http://b", ["--schema-registry", "http://a"], ("http://a", True)),
        ("http://a", ["--schema-registry", "http://b"], ("http://b", False)),
        ("http://a", ["-X", "schema.registry.url=http://b"], ("http://b", False)),
        (None, ["--schema-registry", "http://b"], ("http://b", True)),
        (None, [], (None, True)),
    ],
)
def test_console_keeps_a_files_credentials_from_other_registries(
    monkeypatch, tmp_path, of_file, words, expected
):
    def report(*_, schema_registry, registry_client, **__):
        raise LookupError(schema_registry, "basic_auth" in registry_client)

    monkeypatch.setattr(console_command, "running_console", report)
    monkeypatch.delenv(REGISTRY_VARIABLE, raising=False)
    path, url = tmp_path / "client", f"schema.registry.url={of_file}" if of_file else ""
    path.write_text(f"basic.auth.user.info=bob:secret\n{url}")
    with pytest.raises(LookupError) as started:
        console_command.run(arguments.parser().parse_args(["-F", str(path), *words]))
    assert started.value.args == expected


def subjects_in_console(*words):
    command = [sys.executable, "-m", "minikafka", "console", "--port", "0", *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=PROJECT) as process:
        try:
            url, _, token = process.stdout.readline().split()[-1].partition("token=")
            reply = ConsoleClient(url).request("GET", "/api/schemas", {"X-Console-Token": token})
            return [row["subject"] for row in json.loads(reply.body)["rows"]]
        finally:
            process.kill()


def test_passwords_and_tls_take_effect(shared_broker, tmp_path):
    authority = Identity("CN=authority")
    pem = Identity("CN=registry", authority).write_pem(tmp_path / "pem")
    (tmp_path / "users").write_text("# The shop\nann:sé:cret\n\nbob:other\n", encoding="utf-8")
    words = ("--password-file", tmp_path / "users", "--tls-cert", pem, "--topic", "_schemas-tls")
    with RunningRegistry(shared_broker.bootstrap, tmp_path / "output", *words) as registry:
        assert registry.url.startswith("https://")
        tls = client_context(authority)
        assert HttpRegistry(registry.url, basic("ann:sé:cret"), tls).register("s", A) == 1
        for headers in ({}, basic("bob:sé:cret"), basic(":"), {"Authorization": "Basic é"}):
            stranger = HttpRegistry(registry.url, headers, tls)
            assert stranger.get("/schemas/ids/1") == Code.UNAUTHORIZED
            assert stranger.response_headers["WWW-Authenticate"].startswith("Basic ")
        with pytest.raises(ConnectionError):  # This client does not use TLS.
            HttpRegistry(registry.url, basic("bob:other")).get("/subjects")
        settings = {
            "schema.registry.url": registry.url,
            "schema.registry.ssl.ca.location": str(authority.write_pem(tmp_path / "ca")),
            "basic.auth.user.info": "bob:other",
        }
        (tmp_path / "client").write_text(format_properties(settings))
        assert subjects_in_console("-b", shared_broker.bootstrap, "-F", tmp_path / "client") == [
            "s"
        ]
        registry.process.send_signal(signal.SIGTERM)
        assert registry.process.wait() == 0
        assert "cret" not in registry.output.read_text()


def test_public_address_without_protection_is_warned_about(shared_broker, tmp_path):
    words = ("--host", "0.0.0.0", "--topic", "_schemas-public")
    with RunningRegistry(shared_broker.bootstrap, tmp_path / "output", *words) as registry:
        registry.wait_for("without authentication.*\n.*without TLS")


@pytest.mark.parametrize(
    ("flag", "content", "reason"),
    [
        ("--password-file", "", "contains no user"),
        ("--password-file", " # bob:former\n\t#eve:x\n# old\fann:x\n", "contains no user"),
        ("--password-file", "ann\n", "line 1"),
        ("--tls-cert", "text", "cannot load"),
        ("--tls-key", "", "needs --tls-cert"),
    ],
)
def test_unusable_security_option_fails_at_startup(shared_broker, tmp_path, flag, content, reason):
    (tmp_path / "file").write_text(content)
    done = Commands(shared_broker.bootstrap).run("registry", flag, tmp_path / "file", code=2)
    assert reason in done.err


def test_port_that_is_in_use_fails_at_startup(shared_broker):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = Commands(shared_broker.bootstrap).run("registry", "--port", port, code=1)
    assert f"cannot listen on 127.0.0.1:{port}" in done.err


@pytest.mark.slow
def test_registry_waits_for_its_cluster(tmp_path):
    broker = RunningBroker(tmp_path)
    registry = RunningRegistry(broker.bootstrap, tmp_path / "output")
    registry.spawn()
    try:
        registry.wait_for("cannot read the topic _schemas")
        with broker:
            registry.url = registry.wait_for(r"is at (\S+)\n")[1]
            assert registry.register("s", A) == 1
    finally:
        registry.kill()


@pytest.mark.slow
def test_secured_cluster_needs_only_permissions_on_the_topic(tmp_path):
    rights = {"registry": ["create,read,write topic _schemas"], "other": ["read topic orders"]}
    security = {"kind": "scram", "users": list(rights), "rights": rights}
    with Cluster(security=security) as cluster:
        for user in rights:
            (tmp_path / user).write_text(format_properties(cluster.client_settings("java", user)))
        output = tmp_path / "output"
        refusal = Commands(cluster.bootstrap).run("registry", "-F", tmp_path / "registry", code=2)
        assert "--password-file, or --allow-anonymous" in refusal.err
        (tmp_path / "users").write_text("shop:secret\n")
        words = ("-F", tmp_path / "registry", "--password-file", tmp_path / "users")
        with RunningRegistry(cluster.bootstrap, output, *words) as registry:
            assert registry.register("s", A) == 401
        words = ("--allow-anonymous", "-F")
        with RunningRegistry(cluster.bootstrap, output, *words, tmp_path / "registry") as registry:
            assert registry.register("s", A) == 1
            with cluster.faults.revoke("registry", "write topic _schemas"):
                assert registry.register("t", record("T")) == Code.STORE_ERROR
                assert "TOPIC_AUTHORIZATION_FAILED" in registry.message
            assert registry.register("t", record("T")) == 2
        denied = RunningRegistry(cluster.bootstrap, output, *words, tmp_path / "other")
        denied.spawn()
        assert denied.process.wait() == 1
        assert "TOPIC_AUTHORIZATION_FAILED" in output.read_text()


@pytest.mark.slow
def test_killing_a_registry_or_the_leader_loses_no_acknowledged_schema(tmp_path):
    with (
        Cluster(3) as cluster,
        RunningRegistry(cluster.bootstrap, tmp_path / "one") as one,
        RunningRegistry(cluster.bootstrap, tmp_path / "other") as other,
        registering([one, other]) as wait_for_progress,
    ):
        one.kill()
        one.start()
        wait_for_progress()
        with cluster.faults.kill(cluster.leader("_schemas")):
            wait_for_progress()


@pytest.mark.slow
@pytest.mark.parametrize("words", [("--dev",), ("--faults",)])
def test_up_serves_a_registry(words):
    up = Up("--registry", "--brokers", "1", "--port", "0", *words)
    try:
        url = up.wait_for_line(r'registry(?: is at |": ")(http://[\d.:]+)')[1]
        assert HttpRegistry(url).register("s", A) == 1
    finally:
        assert up.end() == 0
    assert len(up.lines) <= 2


def test_nothing_of_the_registry_is_imported_unless_it_is_asked_for():
    program = """
import sys
import minikafka.broker, minikafka.cli.commands.up.command, minikafka.testing.plugin
import minikafka.testing.processes.fork_server, minikafka_client.schema_registry
from minikafka.testing import Cluster
with Cluster() as cluster:
    cluster.reset()
unwanted = ("minikafka.registry", "avro", "grpc", "jsonschema")
assert [name for name in sys.modules if name.startswith(unwanted)] == []
"""
    subprocess.run([sys.executable, "-c", program], cwd=PROJECT, check=True)
