"""Tests `minikafka schemas`, and `produce` and `consume` with a schema registry."""

import json
from base64 import b64decode, b64encode
from uuid import uuid4

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from harness.brokers.broker import free_port
from harness.schemas.registry_process import RunningRegistry
from harness.schemas.registry_requests import HttpRegistry
from harness.schemas.registry_stand_in import standing_in_thread
from harness.security.certificates import Identity
from harness.tools.commands import Commands

ID = {"name": "id", "type": "long"}
NOTE = {"name": "note", "type": "string", "default": ""}
MONEY = 'syntax = "proto3"; package shop; message Money { int32 cents = 1; }'
SHOP = """syntax = "proto3"; package shop; import "money.proto";
message Order { string id = 1; } message Refund { Money amount = 1; }"""


def order(*fields: dict) -> str:
    return json.dumps({"type": "record", "name": "Order", "fields": fields})


def framed(data: bytes) -> dict:
    return {"base64": b64encode(data).decode()}


class WithRegistry(Commands):
    def __init__(self, bootstrap: str, url: str) -> None:
        super().__init__(bootstrap)
        self.url = url
        self.plain = Commands(bootstrap)

    def _words(self, words):
        found = list(map(str, words)) if words[0] == "schemas" else super()._words(words)
        return [*found, "--schema-registry", self.url]

    def register(self, subject: str, text: str, *words: str) -> int:
        done = self.run("schemas", "register", subject, "-", "--json", *words, stdin=text.encode())
        return json.loads(done.out)["id"]

    def raw(self, topic: str) -> list[dict]:
        return list(map(json.loads, self.plain.run("consume", topic, "-eJ").out.splitlines()))

    def write_raw(self, topic: str, *records: dict) -> None:
        self.plain.run("produce", topic, "-J", stdin="\n".join(map(json.dumps, records)).encode())

    def assert_copy_is_identical(self, topic: str) -> None:
        self.plain.run("topics", "create", copy := f"{topic}-copy", "-p", 1)
        printed = self.run("consume", topic, "-eJ", code=None).out
        self.run("produce", copy, "-J", "--copy", stdin=printed.encode())
        assert [each | {"topic": topic} for each in self.raw(copy)] == self.raw(topic)


@pytest.fixture(scope="module")
def cli(shared_broker, tmp_path_factory):
    output = tmp_path_factory.mktemp("registry") / "output"
    with RunningRegistry(shared_broker.bootstrap, output, "--topic", "_schemas-cli") as running:
        yield WithRegistry(shared_broker.bootstrap, running.url)


@pytest.fixture
def topic(cli):
    cli.plain.run("topics", "create", name := f"orders-{uuid4().hex}", "-p", 1)
    return name


def test_schemas_are_registered_listed_and_shown(cli, tmp_path):
    (file := tmp_path / "order.avsc").write_text(order(ID), encoding="utf-8-sig")
    first = cli.json("schemas", "register", "a/b", file)
    second = cli.register("a/b", order(ID, NOTE))
    assert cli.json("schemas", "register", "a/b", file) == first
    assert "a/b" in cli.run("schemas", "list").out.splitlines()
    listed = cli.json("schemas", "list", "a/b")
    assert [(each["version"], each["id"]) for each in listed] == [(1, first["id"]), (2, second)]
    assert json.loads(cli.run("schemas", "show", "a/b").out) == json.loads(order(ID, NOTE))
    for words in (("a/b", "--version", 1), ("--id", first["id"])):
        assert json.loads(cli.json("schemas", "show", *words)["schema"]) == json.loads(order(ID))
    assert "not found" in cli.run("schemas", "show", "missing", code=1).err
    assert "--type" in cli.run("schemas", "register", "s", "-", stdin=b"{}", code=2).err
    cli.run("schemas", "list", "-Xschema.registry.ssl.ca.location=ca.pem", code=2)
    cli.register(odd := 'a.{"b": null}?#%-value', order(ID))
    cli.run("schemas", "delete", odd, "--permanent")
    cli.run("schemas", "compatibility", "", "--set", "none", code=2)


def test_check_gives_reasons_and_follows_the_level(cli):
    cli.register("checked", order(ID))
    check = ("schemas", "check", "checked", "-")
    breaking = order(ID, {"name": "colour", "type": "string"}).encode()
    cli.run(*check, stdin=order(ID, NOTE).encode())
    assert "colour" in cli.run(*check, stdin=breaking, code=1).err
    assert not json.loads(cli.run(*check, "--json", stdin=breaking, code=1).out)["compatible"]
    assert "colour" in cli.run("schemas", "register", *check[2:], stdin=breaking, code=1).err
    assert cli.run("schemas", "compatibility", "checked").out == "BACKWARD\n"
    cli.run("schemas", "compatibility", "checked", "--set", "forward")
    assert cli.json("schemas", "compatibility", "checked")["compatibility"] == "FORWARD"
    assert cli.run("schemas", "compatibility").out == "BACKWARD\n"
    cli.run(*check, stdin=breaking)
    assert "no versions" in cli.run("schemas", "check", "typo", "-", stdin=breaking).err
    cli.run("schemas", "check", "typo", "-", "--type", "avro", stdin=b"{", code=1)


def test_the_policy_lets_a_json_schema_gain_a_property_and_keeps_the_level(cli):
    def schema(*names):
        return json.dumps({"properties": {name: {"type": "string"} for name in names}})

    cli.register("open", schema("a"), "--type", "json")
    check, wider = ("schemas", "check", "open", "-", "--type", "json"), schema("a", "b").encode()
    config = ("schemas", "compatibility", "open")
    cli.run(*config, "--set", "full")
    assert "--policy LENIENT" in cli.run(*check, stdin=wider, code=1).err
    assert cli.run(*config, "--policy", "lenient").out == "FULL (LENIENT)\n"
    cli.run(*check, stdin=wider)
    cli.run(*config, "--set", "backward")
    assert cli.json(*config) == {
        "subject": "open",
        "compatibility": "BACKWARD",
        "policy": "LENIENT",
    }
    assert cli.json("schemas", "compatibility")["policy"] is None
    cli.run(*config, "--policy", "strict")
    cli.run(*check, stdin=wider, code=1)
    cli.run(*config, "--policy", "loose", code=2)


def test_deletion_is_soft_unless_it_is_confirmed_as_permanent(cli):
    def versions():
        listed = cli.json("schemas", "list", "old", "--deleted")
        return {each["version"]: each["deleted"] for each in listed}

    ids = [cli.register("old", order(NOTE | {"name": name})) for name in "abc"]
    delete = ("schemas", "delete", "old")
    assert cli.json(*delete, "--permanent", "--dry-run")["versions"] == [1, 2, 3]
    assert cli.answering("n", *delete, "--permanent").code == 1
    cli.run(*delete, "--version", 1)
    assert versions() == {1: True, 2: False, 3: False}
    cli.run(*delete, "--version", "latest")
    cli.run(*delete, "--version", "latest", "--permanent")
    assert cli.json(*delete)["versions"] == [2]
    assert versions() == {1: True, 2: True}
    cli.run("schemas", "show", "--id", ids[0])
    assert cli.answering("y", *delete, "--permanent").code == 0
    assert "old" not in cli.json("schemas", "list", "--deleted")


def test_keys_values_and_tombstones_make_a_round_trip(cli, topic):
    cli.register(f"{topic}-key", '"string"')
    cli.register(f"{topic}-value", order(ID))
    cli.register(f"{topic}-value", order(ID, NOTE))
    lines = '"a"\t{"id":1,"note":"é\\n"}\n"a"\tNULL\n'
    cli.run("produce", topic, "-K\\t", "-Z", stdin=lines.encode())
    cli.run("produce", topic, "--value-version", 1, "-k", '"b"', stdin=b'{"id": 2}')
    cli.run("produce", topic, "-J", stdin=b'{"key": "c", "value": {"id": 3}}\n{}')
    lines += '"b"\t{"id":2}\n"c"\t{"id":3,"note":""}\nNULL\tNULL\n'
    assert cli.run("consume", topic, "-eZ", "-K\\t").out == lines
    assert cli.raw(topic)[1]["value"] is None
    assert cli.run("consume", topic, "-n1", "-f%k", "--decode", "value").out.endswith("\2a")
    cli.assert_copy_is_identical(topic)


def test_protobuf_message_with_a_reference(cli, topic):
    cli.register("money", MONEY, "--type", "protobuf")
    cli.register(topic, SHOP, "--type", "protobuf", "--reference", "money.proto=money")
    assert "money.proto=money:1" in cli.run("schemas", "show", topic).err
    produce = ("produce", topic, "--value-subject", topic)
    cli.run(*produce, "--value-message", "shop.Refund", stdin=b'{"amount": {"cents": 5}}')
    printed = json.loads(cli.run("consume", topic, "-eJ").out)
    assert printed["value"] == {"amount": {"cents": 5}}
    assert printed["valueSchema"]["message"] == "shop.Refund"
    assert "shop.Order" in cli.run(*produce, "--value-message", "X", stdin=b"{}", code=1).err
    cli.assert_copy_is_identical(topic)


def test_json_document_keeps_its_digits_and_takes_one_line(cli, topic):
    schema_id = cli.register("any", '{"type": "object"}')
    document = '{"n":0.10000000000000000001}'
    cli.run("produce", topic, "--value-schema-id", schema_id, "-kplain", stdin=document.encode())
    cli.assert_copy_is_identical(topic)
    cli.write_raw(topic, {"value": framed(schema_id.to_bytes(5) + b'{\n"a": 1\n}')})
    assert cli.run("consume", topic, "-e").out == f'{document}\n{{"a":1}}\n'


def test_control_characters_of_a_decoded_document_are_escaped(cli, topic):
    schema_id = cli.register("any", '{"type": "object"}')
    document = '{"a":"\x7e\x7f\x80\x9f\xa0\\\\\x9b"}'
    cli.write_raw(topic, {"value": framed(schema_id.to_bytes(5) + document.encode())})
    printed = cli.run("consume", topic, "-eJ").out
    assert '{"a":"~\\u007f\\u0080\\u009f\xa0\\\\\\u009b"}' in printed
    assert json.loads(printed)["value"] == json.loads(document)


def test_data_that_cannot_be_decoded_is_printed_unchanged(cli, topic):
    head = cli.register(f"{topic}-value", order(ID)).to_bytes(5)
    cli.write_raw(topic, {"value": "text"}, {"value": framed(head + b"\2")})
    done = cli.run("consume", topic, "-e")
    assert done.out == 'text\n{"id":1}\n'
    assert "@0: values without a schema id" in done.err
    cli.write_raw(topic, {"value": framed(head)}, {"key": framed(bytes(8))})
    done = cli.run("consume", topic, "-eJ", code=1)
    assert len(done.out.splitlines()) == 4
    assert "@2: the value is printed unchanged" in done.err
    assert "@3: the key is printed unchanged" in done.err
    cli.assert_copy_is_identical(topic)


def test_malformed_schema_id_header_is_not_a_failure(cli, topic):
    head, headers = cli.register(f"{topic}-value", order(ID)).to_bytes(5), {"__value_schema_id": ""}
    cli.write_raw(topic, *({"value": v, "headers": headers} for v in (framed(head + b"\2"), "a")))
    done = cli.run("consume", topic, "-e")
    assert done.out == '{"id":1}\na\n'
    assert "@1: warning: the value is printed unchanged, because the header" in done.err


def test_schema_id_in_a_header_moves_into_the_copy(cli, topic):
    head = cli.register(f"{topic}-value", order(ID)).to_bytes(5)
    cli.write_raw(topic, {"value": "\2", "headers": {"__value_schema_id": framed(head)}})
    cli.run("produce", "-J", stdin=cli.run("consume", topic, "-eJ").out.encode())
    assert cli.run("consume", topic, "-e").out == '{"id":1}\n' * 2
    assert cli.raw(topic)[1]["headers"] == []


@pytest.mark.parametrize(
    ("words", "lines", "reason"),
    [
        ((), '{"id": 1}\n{"id": 2}\n{"id": "x"}\n{"id": 4}', "cannot encode the value"),
        (("-K", "="), '{"id": 1}\n{"id": 2}\nk=\n{"id": 4}', "the value is not a JSON document"),
        (("-J",), '{"value": {"id": 1}}\n\n{"value": {"di": 3}}\n{}', "cannot encode the value"),
    ],
)
def test_bad_line_is_named_and_earlier_lines_are_sent(cli, topic, words, lines, reason):
    cli.register(f"{topic}-value", order(ID))
    assert (
        f"record 3: {reason}" in cli.run("produce", topic, *words, stdin=lines.encode(), code=1).err
    )
    assert len(cli.raw(topic)) == len([each for each in lines.split("\n")[:2] if each])


def test_confluents_serializers_agree(cli, topic):
    context = SerializationContext(topic, MessageField.VALUE)
    with SchemaRegistryClient({"url": cli.url}) as client:
        data = AvroSerializer(client, order(ID, NOTE))({"id": 1000, "note": "é"}, context)
    cli.write_raw(topic, {"value": framed(data)})
    cli.run("produce", topic, stdin=cli.run("consume", topic, "-e").out.encode())
    copy = b64decode(cli.raw(topic)[1]["value"]["base64"])
    assert copy == data
    with SchemaRegistryClient({"url": cli.url}) as client:
        assert AvroDeserializer(client)(copy, context) == {"id": 1000, "note": "é"}


def test_key_decodes_only_its_matches_and_does_not_miss_encoded_keys_silently(cli, topic):
    cli.register(f"{topic}-value", order(ID))
    cli.run("produce", topic, "-k", "a", stdin=b'{"id": 1}')
    cli.write_raw(topic, {"key": "b", "value": framed(b"\0\x7f\0\0\0unknown schema")})
    assert cli.run("consume", topic, "-e", "--key", "a")[1:] == ('{"id":1}\n', "")
    cli.register(f"{topic}-key", '"string"')
    cli.run("produce", topic, "-K|", stdin=b'"c"|{"id": 2}')
    assert "--filter 'key = 7'" in cli.run("consume", topic, "-e", "--key", "c", code=1).err
    assert cli.run("consume", topic, "-e", "-o", 2, "--filter", "key = c").out == '{"id":2}\n'


def test_share_group_member_decodes(cli, topic):
    cli.register(f"{topic}-value", order(ID))
    cli.plain.run("produce", topic, "-X", f"schema.registry.url={cli.url}", stdin=b'{"id": 1}')
    assert cli.raw(topic)[0]["value"] != '{"id": 1}'
    assert cli.run("consume", topic, "--share", topic, "-obeginning", "-n1").out == '{"id":1}\n'


def test_registry_that_is_down_fails_the_command_and_loses_nothing(cli, topic):
    cli.register(f"{topic}-value", order(ID))
    cli.run("produce", topic, stdin=b'{"id": 1}')
    group = ("-e", "-ostored", "-X", f"group.id={topic}", "-X", "auto.offset.reset=earliest")
    down = WithRegistry(cli.bootstrap, f"http://ann:secret@127.0.0.1:{free_port()}")
    for words in (("schemas", "list"), ("produce", topic), ("consume", topic, *group)):
        timeout = "-Xschema.registry.request.timeout.ms=100"
        done = down.run(*words, timeout, stdin=b'{"id": 2}', code=1)
        assert (done.out, "schema registry" in done.err) == ("", True)
        assert "secret" not in done.err
    assert cli.run("consume", topic, *group).out == '{"id":1}\n'


def test_secured_registry_is_configured_in_a_file(cli, topic, tmp_path):
    authority = Identity("CN=authority")
    pem = Identity("CN=registry", authority).write_pem(tmp_path / "pem")
    (users := tmp_path / "users").write_text("ann:se:cret\n")
    words = ("--password-file", users, "--tls-cert", pem, "--topic", "_schemas-cli-tls")
    with RunningRegistry(cli.bootstrap, tmp_path / "output", *words) as registry:
        secured = WithRegistry(cli.bootstrap, registry.url)
        assert "schema.registry.ssl.ca.location" in secured.run("schemas", "list", code=1).err
        (file := tmp_path / "client.properties").write_text(
            f"schema.registry.url={registry.url}\nbasic.auth.user.info=ann:se:cret\n"
            f"schema.registry.ssl.ca.location={authority.write_pem(tmp_path / 'ca')}\n"
        )
        wrong = secured.run("schemas", "list", "-F", file, "-Xbasic.auth.user.info=a:cret", code=1)
        assert "basic.auth.user.info" in wrong.err
        assert "cret" not in wrong.err
        schema_id = secured.register(f"{topic}-value", order(ID), "-F", file)
        cli.plain.run("produce", topic, "-F", file, "--encode", "value", stdin=b'{"id": 1}')
        consume = ("consume", topic, "-e", "-F", file)
        assert cli.plain.run(*consume, "--decode", "value").out == '{"id":1}\n'
        assert cli.plain.run(*consume).out == f"{schema_id.to_bytes(5).decode()}\2\n"


def test_a_schema_that_must_encrypt_is_only_read_or_copied(cli, topic):
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
    body = {"schema": order(NOTE), "ruleSet": {"domainRules": [rule]}}
    schema_id = HttpRegistry(cli.url).register(f"{topic}-value", body)
    refusal = cli.run("produce", topic, stdin=b'{"note": "secret"}', code=1).err
    assert "(hide), and minikafka cannot run them" in refusal
    assert cli.raw(topic) == []
    cli.write_raw(topic, {"value": framed(schema_id.to_bytes(5) + b"\2\xff")})
    decoded = cli.run("consume", topic, "-eJ", code=None).out
    assert "without decoding them" in cli.run("produce", "-J", stdin=decoded.encode(), code=1).err
    cli.write_raw(topic, *cli.raw(topic))
    first, second = cli.raw(topic)
    assert first["value"] == second["value"]


def test_a_version_from_before_encryption_is_only_read(cli, topic):
    schema_id = cli.register(f"{topic}-value", order(NOTE))
    cli.run("produce", topic, stdin=b'{"note": "old"}')
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
    body = {"schema": order(NOTE), "ruleSet": {"domainRules": [rule]}}
    assert HttpRegistry(cli.url).register(f"{topic}-value", body) != schema_id
    for choice in ("--value-version", "1"), ("--value-schema-id", str(schema_id)):
        refusal = cli.run("produce", topic, *choice, stdin=b'{"note": "secret"}', code=1).err
        assert "the subject's latest version has rules that must encrypt" in refusal
    assert cli.run("consume", topic, "-e").out == '{"note":"old"}\n'


def test_produce_refuses_a_subject_whose_rules_it_may_not_read(cli, topic):
    with standing_in_thread() as server:
        schema_id = server.add(f"{topic}-value", order(NOTE))["id"]
        registry = "--schema-registry", server.url
        produce = "produce", topic, *registry, "--encode", "value", "--value-schema-id", schema_id
        server.latest_status = 403
        refusal = cli.plain.run(*map(str, produce), stdin=b'{"note": "secret"}', code=1).err
        assert "allow this client to read that subject" in refusal
        server.latest_status = 0
        cli.plain.run(*map(str, produce), stdin=b'{"note": "text"}')
        server.latest_status = 403
        assert cli.plain.run("consume", topic, "-e", *registry).out == '{"note":"text"}\n'


def test_an_import_encodes_its_keys_and_lines(cli, topic):
    cli.register(f"{topic}-value", order(ID, NOTE))
    cli.register(f"{topic}-key", '"string"')
    cli.run("produce", topic, "--key-field", "note", stdin=b'{"id": 1, "note": "7"}\n')
    record = json.loads(cli.run("consume", topic, "-eJ").out)
    assert (record["key"], record["value"]) == ("7", {"id": 1, "note": "7"})
    assert record["keySchema"] is not None
