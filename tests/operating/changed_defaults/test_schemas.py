"""Tries the rows about schemas on 0.14.0 and on this version: their writers and the registry."""

import json
import re
from collections.abc import Iterator
from functools import cached_property
from http import HTTPStatus
from pathlib import Path
from shlex import quote
from textwrap import dedent

import pytest
from harness.brokers.broker import Listener, free_port, listener_settings
from harness.guides import Command
from harness.schemas.registry_process import RunningRegistry
from harness.schemas.registry_requests import HttpRegistry, record
from harness.schemas.registry_stand_in import StandIn, standing_in_thread
from harness.security.logins import PLAIN
from harness.tools.console import ConsoleClient, Refused
from harness.waiting import wait_until
from operating.changed_defaults.releases import Release
from operating.changed_defaults.rows import tries

UUID_TEXT = {"type": "string", "logicalType": "uuid"}
IMPORTS = """
from datetime import *
from minikafka_client.schema_registry import *
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
"""


def avro_record(**fields: object) -> dict[str, object]:
    listed = [{"name": name, "type": kind} for name, kind in fields.items()]
    return {"type": "record", "name": "Order", "fields": listed}


def url_of(server: Command) -> str:
    server.expect("... is at ...")
    return re.findall(r"is at (\S+)", "\n".join(server.lines))[0]


class Writers:
    """The serializer, `produce` and the console of one release, which use the registry at `url`.

    Each returns the reason why it has refused a record, or "" if it has written the record.
    """

    def __init__(self, release: Release, url: str) -> None:
        self._release, self.url = release, url

    def python(self, *statements: str) -> str:
        """Run statements that can use the serializers and a client named `registry`."""
        opening = f"registry = SchemaRegistry('{self.url}')"
        return self._release.python("\n".join([IMPORTS, opening, *statements]))

    def serializer(
        self, topic: str, schema: object, value: str, options: str = "", setup: str = ""
    ) -> str:
        """Write the result of the expression `value`, after running the code in `setup`."""
        output = self.python(
            dedent(setup),
            f"serializer = AvroSerializer(registry, {json.dumps(schema)!r}, {options})",
            "with Producer(BOOTSTRAP, value_serializer=serializer) as producer:",
            f"    try: producer.send('{topic}', {value})",
            "    except ClientError as error: print('refused:', repr(error))",
        )
        return output.partition("refused:")[2]

    def produce(self, topic: str, text: str, flags: str = "") -> str:
        command = f"minikafka produce {topic} --schema-registry {self.url} {flags}"
        return self._release.run(f"echo {quote(text)} | {command} 2>errors || cat errors")

    @cached_property
    def _console(self) -> ConsoleClient:
        command = f"minikafka console --port 0 --schema-registry {self.url}"
        return ConsoleClient(url_of(self._release.start(command)))

    def console(self, topic: str, text: str, **more: str) -> str:
        self._console.until(bool, "topic", name=topic)
        try:
            self._console.post(
                "record/write", name=topic, keyAs="null", value=text, valueAs="registry", **more
            )
        except Refused as refusal:
            return str(refusal)
        return ""

    def consume(self, topic: str, status: int = 0) -> str:
        command = f"minikafka consume {topic} -e --schema-registry {self.url}"
        return self._release.run(command, status)

    def deserialized(self, topic: str, expression: str = "value") -> str:
        """Return an expression of each record's `value`, or the error of reading it."""
        return self.python(
            "options = dict(value_deserializer=AvroDeserializer(registry), until='end')",
            f"with Consumer(BOOTSTRAP, '{topic}', **options) as consumer:",
            f"    try: print(*({expression} for value in (each.value for each in consumer)))",
            "    except DeserializationError as error: print(error)",
        )


@pytest.fixture
def registry(old, node) -> Iterator[StandIn]:
    """Start a node and a fake registry, which can also deny lookups."""
    old.serve(node)
    with standing_in_thread() as stand_in:
        yield stand_in


@pytest.fixture
def before(old, registry) -> Writers:
    return Writers(old, registry.url)


@pytest.fixture
def after(new, registry) -> Writers:
    return Writers(new, registry.url)


@tries("An Avro record that recurses")
def test_deeply_nested_record(row, before, after) -> None:
    def chain(depth: int) -> str:
        return f"value = dict(next=None)\nfor _ in range({depth}): value = dict(next=value)"

    schema, limit = avro_record(next=["null", "Order"]), "nested more than 900 deep"
    assert before.serializer("deep", schema, "value", setup=chain(901))
    for topic, depth in (("allowed", 900), ("deep", 901), ("deepest", 1001)):
        assert not before.serializer(topic, schema, "value", "validate=False", chain(depth))
    assert "nested more than 1000 deep" in before.deserialized("deepest")
    assert after.deserialized("allowed", "len(value)") == "1"
    assert limit in after.serializer("deep", schema, "value", "validate=False", chain(901))
    assert limit in after.deserialized("deep")
    # The command loses nothing by the new limit, because its own one was lower.
    assert "nested too deeply" in before.consume("allowed", status=1)
    assert after.consume("allowed").count("next") == 901

    flattening = """
        with Consumer(BOOTSTRAP, "deep", value_deserializer=AvroDeserializer(registry),
                      until="end") as consumer:
            value, links = next(consumer).value, []
        while value := value["next"]:
            links.append(len(links))
        registry = SchemaRegistry(URL)
    """.replace("URL", repr(before.url))
    assert not before.serializer("flat", {"type": "array", "items": "int"}, "links", "", flattening)
    assert after.deserialized("flat", "len(value)") == "901"


@tries("`AvroSerializer(validate=False)`")
def test_values_without_validation(row, before, after) -> None:
    def write(writers: Writers, topic: str, kind: object, value: str) -> str:
        return writers.serializer(topic, kind, value, "validate=False")

    duration = {"type": "fixed", "name": "Span", "size": 12, "logicalType": "duration"}
    instant = {"type": "long", "logicalType": "timestamp-millis"}
    for topic, kind, value, corrected in (
        ("durations", duration, "timedelta(-1)", "timedelta(1)"),
        ("integers", "int", "2**31", "2**31 - 1"),
    ):
        assert not write(before, topic, kind, value)
        assert write(after, topic, kind, value)
        assert not write(after, topic, kind, corrected)
    for writers in (before, after):
        assert not write(writers, "unions", ["float", "long"], "2**24 + 1")
        assert not write(writers, "times", instant, row.advises("datetime.now(UTC)"))
    assert after.deserialized("unions") == f"{2.0**24} {2**24 + 1}"


@tries("A serializer ")
@pytest.mark.parametrize("denied", ["latest_status", "lookup_status"], ids=["subject", "id"])
def test_rules_that_cannot_be_read(row, registry, before, after, denied: str) -> None:
    def refusals(writers: Writers) -> list[str]:
        found = [writers.serializer("cards", "string", "'text'")]
        if denied == "latest_status":  # The tools have always needed the lookup by id.
            found.append(writers.produce("cards", '"text"', "--value-schema-id 1"))
            found.append(writers.console("cards", '"text"', valueSchema="1"))
        return found

    registry.add("cards-value", '"string"')
    setattr(registry, denied, HTTPStatus.FORBIDDEN)
    assert not any(refusals(before))
    refused = refusals(after)
    assert all(map(row.is_seen_in, refused)), refused
    waiver = row.advises("allow_unknown_rules=True")
    assert not after.serializer("cards", "string", "'text'", waiver)
    setattr(registry, denied, 0)
    assert not any(refusals(after))
    assert after.consume("cards").split() == (2 * len(refused) + 1) * ['"text"']


@tries("A writer of an older version")
@pytest.mark.parametrize(
    ("kind", "rules"), [("ENCRYPT", "domainRules"), ("ENCRYPT_PAYLOAD", "encodingRules")]
)
def test_version_from_before_a_rule(row, registry, before, after, kind: str, rules: str) -> None:
    def refusals(writers: Writers) -> list[str]:
        return [
            writers.serializer("cards", schema, "dict(number='secret')"),
            writers.produce("cards", '{"number": "secret"}', "--value-schema-id 1"),
            writers.console("cards", '{"number": "secret"}', valueSchema="1"),
        ]

    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": kind}
    registry.add("cards-value", schema := avro_record(number="string"))
    registry.add("cards-value", schema | {"doc": "Encrypted."})["ruleSet"] = {rules: [rule]}
    assert not any(refusals(before))
    assert list(map(row.is_seen_in, refusals(after))) == 3 * [True]
    assert after.consume("cards").count("secret") == 3


@tries("A running serializer")
def test_schema_that_is_deleted_meanwhile(row, registry, old, new) -> None:
    program = f"""
        import time
        from minikafka_client.schema_registry import SchemaRegistry
        from minikafka_client.schema_registry.avro import AvroSerializer

        serializer = AvroSerializer(SchemaRegistry("{registry.url}"), '"string"')
        with Producer(BOOTSTRAP, value_serializer=serializer) as producer:
            while True:
                try:
                    producer.send("orders", "text")
                    print("sent", flush=True)
                except SerializationError as error:
                    print(type(error.__cause__).__name__, error, flush=True)
                time.sleep(1)
    """
    programs = []
    for release in (old, new):
        programs.append(release.start_python(program))
        programs[-1].expect("sent")
    unaware, refusing = programs
    schemas, registry.versions = registry.versions, []
    wait_until(lambda: refusing.lines[-1].startswith("ConfigError"), timeout_s=300)
    assert row.is_seen_in(refusing.lines[-1])
    assert set(unaware.lines) == {"sent"}
    registry.versions = schemas
    wait_until(lambda: refusing.lines[-1] == "sent", timeout_s=300)


@tries("A subclass of `SchemaRegistry`")
def test_registry_with_another_source(row, registry, before, after) -> None:
    def write(writers: Writers, more: str = "") -> str:
        subclass = f"""
            class Local(SchemaRegistry):
                async def register(self, subject, schema, *, normalize=False):
                    return 1

                async def get_schema(self, schema_id, subject=None):
                    return Schema('"string"')

                {more}

            registry = Local("{registry.url}")
        """
        return writers.serializer("orders", "string", "'text'", setup=subclass)

    registry.status = HTTPStatus.BAD_REQUEST
    assert (write(before), registry.requests) == ("", [])
    assert write(after)
    assert set(registry.requests) == {"/subjects/orders-value/versions/latest"}
    registry.requests.clear()
    latest = "RegisteredSchema(subject, 1, 1, await self.get_schema(1))"
    method = f"async def {row.advises('get_version')}(self, subject, version=-1): return {latest}"
    assert (write(after, method), registry.requests) == ("", [])


@tries("An `AvroSerializer`, `produce` or the console")
@pytest.mark.parametrize("value", [{"id": "order-7"}, {}], ids=["given", "default"])
def test_other_text_for_a_uuid(row, new, registry, before, after, value: dict[str, str]) -> None:
    def declared(kind: object) -> dict[str, object]:
        return avro_record() | {"fields": [{"name": "id", "type": kind, "default": "order-7"}]}

    def refusals(writers: Writers, topic: str, kind: object) -> list[str]:
        return [
            writers.serializer(topic, declared(kind), repr(value)),
            writers.produce(topic, json.dumps(value)),
            writers.console(topic, json.dumps(value)),
        ]

    assert not any(refusals(before, "orders", UUID_TEXT))
    assert list(map(row.is_seen_in, refusals(after, "orders", UUID_TEXT))) == 3 * [True]
    assert not any(refusals(after, "plain", "string"))
    unchecked = row.advises("validate=False")
    assert not after.serializer("orders", declared(UUID_TEXT), repr(value), unchecked)
    new.run("minikafka consume orders -e --json | minikafka produce copy --json --copy")
    assert after.deserialized("copy", "value['id']").split() == 4 * ["order-7"]


_PROTOBUF = 'syntax = "proto3"; message Order { bytes data = 1; float price = 2; }'
_ALIASED = avro_record() | {"fields": [{"name": "price", "type": "int", "aliases": ["cost"]}]}


@tries("`produce` or the console, with JSON")
@pytest.mark.parametrize(
    ("kind", "schema", "wrong", "named", "corrected"),
    [
        ("PROTOBUF", _PROTOBUF, '{"data": "YW!Jj"}', "base64", '{"data": "YWJj"}'),
        ("PROTOBUF", _PROTOBUF, '{"price": 16777217}', "price", '{"price": 16777216}'),
        ("AVRO", json.dumps(_ALIASED), '{"price": 1, "cost": 2}', "cost", '{"price": 1}'),
        ("JSON", '{"type": "object"}', '{"price": NaN}', "NaN", '{"price": null}'),
    ],
    ids=["base64", "float", "alias", "nan"],
)
def test_json_that_a_schema_cannot_hold(
    row, old, new, node, tmp_path: Path, kind, schema, wrong, named, corrected
) -> None:
    old.serve(node)
    old.run("minikafka topics create orders")
    with RunningRegistry(node.bootstrap, tmp_path / "registry.log") as registry:
        registry.register("orders-value", {"schemaType": kind, "schema": schema})
        before, after = Writers(old, registry.url), Writers(new, registry.url)
        assert before.produce("orders", wrong) == ""
        assert before.console("orders", wrong) == ""
        for write in (after.produce, after.console):
            assert named in write("orders", wrong)
            assert write("orders", corrected) == ""


def images_registry(bootstrap: str, words: str = "", **variables: str) -> str:
    """Return the image's command, with variables whose names lack `SCHEMA_REGISTRY_`."""
    variables |= {"KAFKASTORE_BOOTSTRAP_SERVERS": bootstrap, "LISTENERS": "http://127.0.0.1:0"}
    assignments = [f"SCHEMA_REGISTRY_{name}={quote(value)}" for name, value in variables.items()]
    return f"{' '.join(assignments)} exec minikafka start-container {words}"


@tries("The image's registry with credentials")
def test_images_registry_with_credentials(row, old, new, node, tmp_path: Path) -> None:
    def command(words: str = "", **variables: str) -> str:
        return images_registry(
            f"127.0.0.1:{port}",
            words,
            KAFKASTORE_SECURITY_PROTOCOL="SASL_PLAINTEXT",
            KAFKASTORE_SASL_MECHANISM="PLAIN",
            KAFKASTORE_SASL_JAAS_CONFIG=f'{PLAIN} username="shop" password="secret";',
            **variables,
        )

    port = free_port()
    passwords = {
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.in.plain.sasl.jaas.config": f'{PLAIN} user_shop="secret";',
    }
    old.serve(node, listener_settings(node, Listener("IN", port, "SASL_PLAINTEXT")) | passwords)
    assert HttpRegistry(url_of(old.start(command()))).get("/subjects") == []
    assert row.is_seen_in(new.run(command(), status=2))
    opening = row.advises("SCHEMA_REGISTRY_AUTHENTICATION_METHOD=NONE")
    for release in (old, new):
        assert HttpRegistry(url_of(release.start(f"{opening} {command()}"))).get("/subjects") == []
    (tmp_path / "FILE").write_text("shop:secret\n")
    words = row.advises("minikafka-start registry --password-file FILE").partition(" ")[2]
    url = url_of(new.start(command(words)))
    assert HttpRegistry(url).get("/subjects") == HTTPStatus.UNAUTHORIZED
    assert HttpRegistry(url, {"Authorization": "Basic c2hvcDpzZWNyZXQ="}).get("/subjects") == []


@tries("The image's registry with a variable")
def test_images_compatibility_level(row, old, new, node) -> None:
    def command(level: str | None) -> str:
        variables = {} if level is None else {"SCHEMA_COMPATIBILITY_LEVEL": level}
        return images_registry(node.bootstrap, **variables)

    def started(release, level: str | None) -> HttpRegistry:
        return HttpRegistry(url_of(release.start(command(level))))

    def accepts_a_break(registry: HttpRegistry, subject: str) -> bool:
        registry.register(subject, record("Order", price="int"))
        return registry.register(subject, record("Order", price="string")) != HTTPStatus.CONFLICT

    old.serve(node)
    for level in ("none", "invalid"):
        assert not accepts_a_break(started(old, level), f"old-{level}")
    assert "the compatibility level INVALID" in new.run(command("invalid"), status=2)
    assert not accepts_a_break(started(new, None), "removed")
    registry = started(new, "none")
    assert accepts_a_break(registry, "new")
    registry.put("/config", compatibility=row.advises("BACKWARD"))
    assert not accepts_a_break(registry, "stored")
