"""Manages users, ACLs and quotas with the SDK's admin client and the CLI, using SASL."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from harness.brokers.broker import PROJECT, Listener, RunningBroker, free_port, listener_settings
from harness.documents import load_examples
from harness.waiting import TIMEOUT_S, eventually, wait_until

from minikafka.cli.main import main
from minikafka_client import (
    Acl,
    AclFilter,
    AclOperation,
    AclResourceType,
    Admin,
    AuthenticationError,
    BrokerError,
    ConfigError,
    ErrorCode,
    NewTopic,
    PatternType,
    PermissionType,
    Producer,
    ResourceType,
)

LOGIN = "org.apache.kafka.common.security"


class Secured(NamedTuple):
    """A secured broker. Clients of `open` and the user in `properties` are super users."""

    open: str
    sasl: str
    properties: Path

    def run(self, words: str, *, stdin: str = "", code: int = 0) -> Any:
        """Run a command, and return its JSON output, or its error message if `code` is not 0."""
        command = [sys.executable, "-m", "minikafka.cli.main", *words.split(), "--json"]
        command += ["-b", self.sasl, "--command-config", str(self.properties)]
        done = subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S, cwd=PROJECT
        )
        assert done.returncode == code, done.stderr
        return done.stderr if code else json.loads(done.stdout)

    def wait_for_output(self, words: str, expected: Any) -> None:
        """Repeat a command until it prints `expected`. A broker lags behind the controller."""
        wait_until(lambda: self.run(words), lambda found: found == expected, what=words)

    async def wait_for_login(
        self, user: str, password: str, mechanism: str, *, works: bool
    ) -> None:
        options: Any = {
            "security_protocol": "SASL_PLAINTEXT",
            "sasl_mechanism": mechanism,
            "sasl_username": user,
            "sasl_password": password,
        }

        async def authenticates() -> bool:
            try:
                async with Admin(self.sasl, **options):
                    return True
            except AuthenticationError:
                return False

        await eventually(authenticates, lambda succeeded: succeeded == works)


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    broker, port = RunningBroker(tmp_path_factory.mktemp("secured")), free_port()
    plain, scram = f"{LOGIN}.plain.PlainLoginModule", f"{LOGIN}.scram.ScramLoginModule"
    prefix = "listener.name.sasl_plaintext"
    broker.configure(
        {
            **listener_settings(broker, Listener("SASL_PLAINTEXT", port, "SASL_PLAINTEXT")),
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            f"{prefix}.plain.sasl.jaas.config": f'{plain} required user_root="secret";',
            f"{prefix}.scram-sha-256.sasl.jaas.config": f"{scram} required;",
            f"{prefix}.scram-sha-512.sasl.jaas.config": f"{scram} required;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:root",
        }
    )
    properties = broker.directory / "admin.properties"
    properties.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        f'sasl.jaas.config={plain} required username="root" password="secret";\n'
    )
    with broker:
        yield Secured(broker.bootstrap, f"{broker.host}:{port}", properties)


async def test_example_from_the_admin_documentation(secured: Secured) -> None:
    examples, mechanism = load_examples("reference/api/admin.md"), "SCRAM-SHA-512"
    async with Admin(secured.open) as admin:
        await examples.add_user(admin, "dora", "süß")
        await secured.wait_for_login("dora", "süß", mechanism, works=True)
        assert await admin.describe_scram_credentials(["dora"]) == {"dora": {mechanism: 4096}}
        assert await admin.describe_scram_credentials([]) == {}
        assert await examples.remove_user(admin, "dora") == [
            Acl(AclResourceType.TOPIC, "visits", "User:dora", AclOperation.WRITE)
        ]
        await secured.wait_for_login("dora", "süß", mechanism, works=False)
        with pytest.raises(BrokerError) as raised:
            await admin.delete_scram_credential("dora", mechanism)
        assert raised.value.code == ErrorCode.RESOURCE_NOT_FOUND


async def test_acl_filters_and_invalid_arguments(secured: Secured) -> None:
    exact = Acl(AclResourceType.GROUP, "sdk-a", "User:x", AclOperation.READ)
    prefixed = exact._replace(
        resource_name="sdk-",
        permission=PermissionType.DENY,
        host="127.0.0.1",
        pattern_type=PatternType.PREFIXED,
    )
    applying = AclFilter(AclResourceType.GROUP, "sdk-a", pattern_type=PatternType.MATCH)
    async with Admin(secured.open) as admin:
        await admin.create_acls([exact, prefixed])
        found = await eventually(lambda: admin.describe_acls(applying), lambda acls: len(acls) >= 2)
        assert found == [prefixed, exact]
        assert await admin.describe_acls(AclFilter(resource_name="sdk-a")) == [exact]
        assert await admin.delete_acls([]) == []
        assert await admin.delete_acls([exact]) == [exact]
        assert await admin.delete_acls([applying, prefixed]) == [prefixed]
        with pytest.raises(BrokerError, match="ACL for x on sdk-a"):
            await admin.create_acls([exact._replace(principal="x")])
        of_configs: Any = ResourceType.GROUP
        with pytest.raises(ConfigError, match="AclResourceType"):
            await admin.describe_acls(AclFilter(of_configs))
        with pytest.raises(ConfigError, match="iterations"):
            await admin.upsert_scram_credential("x", "SCRAM-SHA-256", "p", iterations=10**9)


async def test_the_users_command(secured: Secured, tmp_path: Path) -> None:
    both = ["SCRAM-SHA-256", "SCRAM-SHA-512"]
    assert secured.run("users set eve", stdin="one two\n") == {"user": "eve", "mechanisms": both}
    (file := tmp_path / "password").write_text("three\r\n")
    secured.run(f"users set eve -m scram-sha-512 --iterations 5000 --password-file {file}")
    await secured.wait_for_login("eve", "three", both[1], works=True)
    await secured.wait_for_login("eve", "one two", both[0], works=True)
    assert secured.run("users list eve") == [
        {"user": "eve", "mechanism": mechanism, "iterations": iterations}
        for mechanism, iterations in zip(both, (4096, 5000), strict=True)
    ]
    assert secured.run("users delete eve")["mechanisms"] == both
    await secured.wait_for_login("eve", "three", both[1], works=False)
    assert "password is empty" in secured.run("users set eve", code=2)


@pytest.mark.slow
def test_the_acls_command(secured: Secured) -> None:
    roles = "--allow-principal User:fay --producer --consumer --topic cli-t --group cli-g"
    added = secured.run(f"acls --add {roles}")
    assert [(each["resourceName"], each["operation"]) for each in added] == [
        *(("cli-t", operation) for operation in ("READ", "WRITE", "CREATE", "DESCRIBE")),
        ("cli-g", "READ"),
    ]
    denied = secured.run(
        "acls add --deny-principal User:* --deny-host 127.0.0.2 --operation AlterConfigs "
        "--topic cli- --resource-pattern-type prefixed"
    )
    assert [list(each.values()) for each in denied] == [
        ["TOPIC", "cli-", "PREFIXED", "User:*", "127.0.0.2", "ALTER_CONFIGS", "DENY"]
    ]
    secured.wait_for_output(
        "acls list --topic cli-t --resource-pattern-type match", denied + added[:4]
    )
    assert secured.run("acls list --principal User:fay") == added
    assert "specify a resource" in secured.run("acls remove", code=2)
    assert "specify a principal" in secured.run(
        "acls remove --topic cli-t --operation Read", code=2
    )
    assert "WRITE is not an operation" in secured.run(
        "acls add --group g --operation Write", code=2
    )
    assert secured.run(f"acls remove {roles}") == added
    assert secured.run("acls remove --topic cli- --resource-pattern-type any") == denied


def test_acls_remove_says_when_nothing_matched(
    secured: Secured, capsys: pytest.CaptureFixture[str]
) -> None:
    acl = ["--allow-principal", "User:gil", "--topic", "cli-gil", "-b", secured.open]
    assert main(["acls", "add", *acl, "--operation", "Read"]) == 0
    assert main(["acls", "remove", *acl, "--yes"]) == 0
    assert "no ACL matched" in capsys.readouterr().err
    assert main(["acls", "remove", *acl, "--yes", "--operation", "Read"]) == 0
    assert not capsys.readouterr().err


@pytest.mark.slow
def test_the_quotas_command(secured: Secured) -> None:
    whose, entity = "--user gil --client-id-defaults", {"user": "gil", "client-id": None}
    secured.run(f"quotas alter {whose} --set producer_byte_rate=1e6 --set request_percentage=2.5")
    quotas = {"producer_byte_rate": 1_000_000, "request_percentage": 2.5}
    secured.wait_for_output("quotas describe --user gil", [{"entity": entity, "quotas": quotas}])
    secured.run(f"quotas alter {whose} --delete producer_byte_rate --delete request_percentage")
    secured.wait_for_output(f"quotas describe {whose}", [])
    assert "must be a number" in secured.run(f"quotas alter {whose} --set a=nan", code=2)
    assert "INVALID_REQUEST" in secured.run(f"quotas alter {whose} --set nothing=1", code=1)


async def test_resending_to_a_named_topic_needs_only_read_and_write(secured: Secured) -> None:
    async with Admin(secured.open) as admin, Producer(secured.open) as producer:
        for topic in ("mail", "mail.dead", "salaries"):
            await admin.create_topic(NewTopic(topic, 1))
        for origin in (b"mail", b"salaries"):
            await producer.send("mail.dead", b"", headers={"dead-letter.topic": origin})
        await admin.create_acls(
            [
                Acl(AclResourceType.TOPIC, "mail.dead", "User:erin", AclOperation.READ),
                Acl(AclResourceType.TOPIC, "mail", "User:erin", AclOperation.WRITE),
            ]
        )
        # The broker applies metadata in order, so the ACLs are in effect once the user is.
        await load_examples("reference/api/admin.md").add_user(admin, "erin", "secret")
    await secured.wait_for_login("erin", "secret", "SCRAM-SHA-512", works=True)
    erin = secured._replace(properties=secured.properties.with_name("erin.properties"))
    erin.properties.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"
        "sasl.username=erin\nsasl.password=secret\n"
    )
    assert "mail may be compacted" in erin.run("dead-letters resend mail.dead 0:0", code=1)
    outcome = erin.run("dead-letters resend mail.dead 0:0 --origin mail --to mail")
    assert outcome["topics"] == [{"topic": "mail", "records": 1}]
    refusal = erin.run("dead-letters resend mail.dead 0:1", code=1)
    assert "salaries: TOPIC_AUTHORIZATION_FAILED" in refusal
    async with Admin(secured.open) as admin:
        await load_examples("reference/api/admin.md").remove_user(admin, "erin")
