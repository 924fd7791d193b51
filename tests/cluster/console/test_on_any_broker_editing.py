"""Tests finding, correcting and exporting records through the console, with and without schemas."""

import json
import socket
import subprocess
import sys
from collections.abc import Iterator
from functools import partial

import pytest
from harness.brokers.broker import free_port
from harness.schemas.protobuf_schemas import add_shop_schema
from harness.schemas.registry_stand_in import StandIn, framed, standing_in_thread
from harness.tools.commands import Commands
from harness.tools.console import ConsoleClient, Refused
from long_runs.console.samples import dead_letter_headers

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import connect
from minikafka_client import Producer, TopicPartition

STATUS = {"type": "enum", "name": "Status", "symbols": ["PENDING", "SETTLED"]}
PAYMENT = {
    "type": "record",
    "name": "Payment",
    "fields": [{"name": "id", "type": "long"}, {"name": "status", "type": STATUS}],
}


@pytest.fixture(scope="module")
def registry() -> Iterator[StandIn]:
    with standing_in_thread() as running:
        yield running


@pytest.fixture(scope="module")
def console(shared_broker, registry) -> Iterator[ConsoleClient]:
    options = ConsoleOptions(shared_broker.bootstrap, schema_registry=registry.url)
    with ConsoleThread(options) as running:
        yield ConsoleClient(running.url)


def offsets(console: ConsoleClient, name: str, **query: object) -> list[int]:
    return [int(each["offset"]) for each in console.everything(name, **query)]


def stored(console: ConsoleClient, name: str, position: dict, part: str = "value") -> bytes:
    return console.download("record/part", name=name, part=part, **position)


@pytest.mark.parametrize("order", ["newest", "oldest"])
def test_filter_finds_every_match_however_short_its_steps_are(console, topic, producer, order):
    name = topic()
    producer.send_many(name, [b'{"customer":{"id":%d}}' % (n % 70) for n in range(7000)])
    query = {"filter": "customer.id = 5", "columns": "customer.id, other", "order": order}
    found = console.everything(name, stepMs=1, **query)
    expected = list(range(5, 7000, 70))[:: 1 if order == "oldest" else -1]
    assert [int(each["offset"]) for each in found] == expected
    assert found[0]["columns"] == ["5", None]


def test_too_many_partitions_or_records_are_refused_and_not_cut(console, topic):
    name = topic()
    with pytest.raises(Refused, match="at most 100 partitions or ranges"):
        console.get("records", name=name, partitions=",".join("0" * 101))
    with pytest.raises(Refused, match="At most 500 records"):
        console.download("records/export", name=name, places=",".join(["0:0"] * 501))


def test_start_position_is_included_and_may_be_in_seconds(console, topic, producer, admin):
    name, start_s = topic(configs="retention.ms=-1"), 1_767_225_600
    for hour in range(4):
        producer.send(name, b"v", timestamp_ms=(start_s + 3600 * hour) * 1000)
    assert offsets(console, name, offset=2, order="oldest") == [2, 3]
    assert offsets(console, name, offset=2) == [2, 1, 0]
    assert offsets(console, name, time=start_s + 5400, order="oldest") == [2, 3]
    assert offsets(console, name, time=start_s + 5400) == [1, 0]
    plan = console.post("group/plan", id=name, topic=name, to="time", number=start_s + 5400)
    assert '"new": "2"' in json.dumps(plan)
    pinned = console.get("records", name=name, before="0:3")
    assert (pinned["records"][0]["offset"], pinned["newer"]) == ("2", "1")


def test_export_is_in_offset_order_without_aborted_records_and_replays(
    console, topic, shared_broker
):
    name, headers = topic(), [("h", None), ("h", b"\xfe")]
    with connect(Producer, shared_broker.bootstrap, transactional_id=name) as producer:
        for value, commits in ((b"\xff", True), (b"aborted", False), (None, True)):
            producer.begin_transaction()
            producer.send(name, value, key=b"k", headers=headers)
            (producer.commit_transaction if commits else producer.abort_transaction)()
    console.until(lambda page: len(page["records"]) == 6, "records", name=name)
    export = partial(console.download, "records/export", name=name)
    lines = export(places="0:5,0:4,0:3,0:2,0:1,0:0")
    assert [json.loads(line)["offset"] for line in lines.splitlines()] == [0, 4]
    replay = [sys.executable, "-m", "minikafka", "produce", "--json", "-b", shared_broker.bootstrap]
    subprocess.run(replay, input=lines, check=True)
    again = export(places="0:6,0:7")
    assert again.replace(b'"offset": 6', b'"offset": 0').replace(b't": 7', b't": 4') == lines


def test_consumer_offsets_are_decoded_but_not_deleted_or_expanded(console, topic, admin):
    name, internal = topic(), "__consumer_offsets"
    admin.alter_group_offsets(name, {TopicPartition(name, 0): 4711})
    query = {"name": internal, "filter": f"key.group = {name} and offset = 4711"}
    console.until(bool, "topic", name=internal)
    (record,) = console.everything(**query)
    key = {"type": "OffsetCommit", "group": name, "topic": name, "partition": 0}
    assert json.loads(record["key"]["text"]) == key
    for path in ("topic/delete", "topic/grow"):
        with pytest.raises(Refused, match="the brokers store the state of groups"):
            console.post(path, name=internal, confirm=internal, partitions=999)


def test_resend_copies_what_was_not_edited(console, topic, producer):
    name, headers = topic(4), [("h", None), ("h", b"\xfe"), ("lines", b"a\nb")]
    producer.send(name, b'{"n":9007199254740993,"a":1}', key=b"k\r\n", headers=headers, partition=3)
    source = {"name": name, "partition": 3, "offset": 0}
    draft = console.get("record/draft", **source)
    text = draft["value"]["text"].replace('"a": 1', '"a": 1.50')
    copy = console.post(
        "record/resend", **source, to=name, value=text, valueAs="json", headers=draft["headers"]
    )
    assert copy == {"partition": 3, "offset": "1"}
    first, second = map(
        json.loads, console.download("records/export", name=name, places="3:0,3:1").splitlines()
    )
    assert (second["key"], second["headers"]) == ("k\r\n", first["headers"])
    assert second["value"] == '{"n":9007199254740993,"a":1.50}'
    rekeyed = console.post("record/resend", **source, to=name, key="b", valueAs="null")
    assert rekeyed["partition"] == producer.send(name, b"", key=b"b").partition != 3
    assert console.get("record", name=name, **rekeyed)["value"] is None
    with pytest.raises(Refused, match="not valid JSON at line 1, column 2"):
        console.post("record/resend", **source, to=name, value="{", valueAs="json")


def test_avro_is_searched_filtered_and_corrected_with_its_own_schema(
    console, topic, producer, registry
):
    name = topic()
    old = registry.add(f"{name}-value", PAYMENT)
    registry.add(f"{name}-value", {**PAYMENT, "fields": []})
    producer.send(name, framed(old, b"\xce\x49\x02"), key=(7).to_bytes(8))
    producer.send(name, framed(old, b"\x02\x00"), key=(2**40).to_bytes(8))
    for query in ({"search": "settled"}, {"search": '"id": 4711'}, {"filter": "key = 7"}):
        assert offsets(console, name, **query) == [0]
    keys = [each["key"] for each in console.everything(name)]
    assert [(key["text"], key["note"]) for key in keys] == [(str(2**40), ""), ("7", "")]
    source = {"name": name, "partition": 0, "offset": 0}
    draft = console.get("record/draft", **source)["value"]
    edit = {"valueAs": draft["as"], "valueSchema": draft["schema"], "to": name, **source}
    copy = console.post("record/resend", **edit, value=draft["text"].replace("SETTLED", "PENDING"))
    assert stored(console, name, copy) == framed(old, b"\xce\x49\x00")
    with pytest.raises(Refused, match="'LOST' is not a symbol of Status"):
        console.post("record/resend", **edit, value=draft["text"].replace("SETTLED", "LOST"))


def test_schema_id_in_a_header_stays_there_when_the_value_is_edited(
    console, topic, producer, registry
):
    name = topic()
    version = registry.add("payments", PAYMENT)
    guid = b"\1" + bytes.fromhex(version["guid"].replace("-", ""))
    producer.send(name, b"\x02\x00", headers=[("__value_schema_id", guid)])
    source = {"name": name, "partition": 0, "offset": 0}
    draft = console.get("record/draft", **source)["value"]
    edit = {"value": '{"id": 2, "status": "PENDING"}', "valueSchema": draft["schema"]}
    copy = console.post("record/resend", **source, to=name, valueAs="registry", **edit)
    assert stored(console, name, copy) == b"\x04\x00"
    assert offsets(console, name, filter="id = 2") == [1]


def test_protobuf_and_json_schema_are_written_through_the_registry(console, topic, registry):
    name = topic()
    shop = add_shop_schema(registry, f"{name}-value")
    keys = registry.add(f"{name}-key", {"type": "object", "required": ["id"]}, "JSON")
    form = {"name": name, "keyAs": "registry", "valueAs": "registry", "value": '{"state": "PAID"}'}
    position = console.post("record/write", **form, key='{"id": 1}', valueMessage="shop.Order.Line")
    assert stored(console, name, position) == framed(shop, b"\x04\x02\x00\x10\x01")
    assert stored(console, name, position, "key") == framed(keys, b'{"id":1}')
    assert offsets(console, name, filter="key.id = 1 and state = PAID") == [0]
    with pytest.raises(Refused, match="'id' is a required property"):
        console.post("record/write", **form, key="{}")
    unknown_field = framed(shop, b"\x00\x08\x01").hex()
    position = console.post(
        "record/write", name=name, keyAs="null", value=unknown_field, valueAs="hex"
    )
    assert "Editing drops" in console.get("record/draft", name=name, **position)["value"]["note"]


def test_data_without_a_schema_needs_confirmation_if_the_topic_has_one(console, topic, registry):
    name = topic()
    registry.add(f"{name}-value", PAYMENT)
    write = partial(console.post, "record/write", name=name, key="k", value='{"id": 1}')
    with pytest.raises(Refused, match=r"have a schema \(AVRO"):
        write()
    assert write(valueAs="null")["offset"] == "0"
    assert write(skipSchemaCheck=True) == {"partition": 0, "offset": "1"}
    resend = partial(console.post, "record/resend", name=name, partition=0, offset=1, to=name)
    with pytest.raises(Refused, match="have a schema"):
        resend()
    copy = resend(keyAs="hex", skipSchemaCheck=True)
    assert stored(console, name, copy, "key") == b"k"


def test_data_must_match_a_version_of_the_topics_subject(console, topic, registry):
    name = topic()
    old = registry.add(f"{name}-value", PAYMENT)
    latest = registry.add(f"{name}-value", {**PAYMENT, "doc": "A later version."})
    foreign = registry.add(f"{name}-other", '"long"')
    write = partial(console.post, "record/write", name=name, keyAs="null")
    for form, reason in (
        ({"value": "5", "valueAs": "int64"}, "id 0 is not in that subject"),
        ({"value": "5", "valueAs": "registry", "valueSchema": f"{name}-other"}, "not in that"),
        ({"value": framed(foreign, b"\2").hex(), "valueAs": "hex"}, "not in that subject"),
        ({"value": framed(latest, b"\2").hex(), "valueAs": "hex"}, "does not match schema"),
    ):
        with pytest.raises(Refused, match=reason):
            write(**form)
    assert write(value=framed(old, b"\2\0").hex(), valueAs="hex") == {"partition": 0, "offset": "0"}


def test_raw_json_must_match_its_json_schema(console, topic, producer, registry):
    name = topic()
    schema = registry.add(f"{name}-value", {"type": "object", "required": ["id"]}, "JSON")
    write = partial(console.post, "record/write", name=name, keyAs="null", valueAs="hex")
    assert write(value=framed(schema, b'{"id": 1}').hex())["offset"] == "0"
    with pytest.raises(Refused, match="'id' is a required property"):
        write(value=framed(schema, b"{}").hex())
    producer.send(name, framed(schema, b"{}"))
    with pytest.raises(Refused, match="'id' is a required property"):
        console.post("record/resend", name=name, partition=0, offset=1, to=name)
    assert sorted(offsets(console, name)) == [0, 1]
    # Validating a large document would block the console for seconds, so it is only parsed.
    producer.send(name, framed(schema, b'{"a": "%b"}' % (b"a" * (32 << 10))))
    assert console.post("record/resend", name=name, partition=0, offset=2, to=name)["offset"] == "3"


def test_copy_that_loses_its_schema_id_header_is_refused(console, topic, producer, registry):
    name = topic()
    head = framed(registry.add(f"{name}-value", PAYMENT), b"")
    producer.send(name, b"\2\0", headers=[("__value_schema_id", head)])
    copy = {"name": name, "partition": 0, "offset": 0, "to": name}
    with pytest.raises(Refused, match="no schema id"):
        console.post("record/resend", **copy, headers=[])
    assert console.post("record/resend", **copy)["offset"] == "1"


@pytest.mark.parametrize("status", [401, 403, 404, 500])
def test_only_a_denied_lookup_lets_a_write_pass(console, topic, registry, monkeypatch, status):
    name = topic()
    monkeypatch.setattr(registry, "status", status)
    write = partial(console.post, "record/write", name=name, key="k", value="v")
    if status in (401, 403):
        assert f"HTTP {status}" in write()["warning"]
    else:
        with pytest.raises(Refused, match=f"cannot be checked for a schema: schema .* {status}"):
            write()
        assert console.everything(name) == []


def test_hanging_registry_stops_writes_but_no_list(shared_broker, console, topic, producer):
    name = topic()
    console.post("topic/create", name=(dead := f"{name}.dead"), partitions=1)
    for offset in range(3):
        headers = dead_letter_headers(name, offset, "E")
        producer.send(dead, b"v", key=offset.to_bytes(8), headers=headers)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with ConsoleThread(ConsoleOptions(shared_broker.bootstrap, schema_registry=url)) as running:
            client = ConsoleClient(running.url)
            assert len(client.get("dead-letters", name=dead)["rows"]) == 3
            with pytest.raises(Refused, match=r"no answer.*Nothing was written"):
                client.post("record/write", name=name, key="k", value="v")
            resend = partial(client.post, "dead-letters/resend", name=dead, before="0:3")
            with pytest.raises(Refused, match=r"no answer.*Nothing was written"):
                resend()
            assert resend(skipSchemaCheck=True)["total"] == 3
    assert len(console.everything(name)) == 3


def test_each_dead_letter_is_checked_with_few_lookups_but_not_by_commands(
    shared_broker, console, topic, producer, registry, monkeypatch
):
    name = topic()
    console.post("topic/create", name=(dead := f"{name}.dead"), partitions=1)
    old = registry.add(f"{name}-value", PAYMENT)
    registry.add(f"{name}-value", {**PAYMENT, "doc": "A later version."})
    for offset, value in enumerate([framed(old, b"\2\0")] * 500 + [b"plain"]):
        producer.post(dead, value, key=b"k", headers=dead_letter_headers(name, offset, "E"))
    producer.flush()
    registry.requests.clear()
    with pytest.raises(Refused, match="cannot read the value of the dead letter 0:500"):
        console.post("dead-letters/resend", name=dead, before="0:501")
    assert len(registry.requests) < 10
    assert offsets(console, name) == []
    registry.requests.clear()
    monkeypatch.setenv("MINIKAFKA_SCHEMA_REGISTRY", registry.url)
    commands = Commands(shared_broker.bootstrap)
    commands.run("dead-letters", "resend", dead, "0:500", "--yes")
    commands.run("produce", name, stdin=b"plain")
    assert registry.requests == []
    assert [each["value"]["text"] for each in console.everything(name)] == ["plain", "plain"]


def test_edit_is_refused_if_the_headers_that_it_showed_are_gone(console, topic, producer, admin):
    name = topic()
    console.post("topic/create", name=(dead := f"{name}.dead"), partitions=1)
    producer.send(name, b"v", headers={"trace": b"1"})
    facts = {"topic": name.encode(), "partition": b"0", "offset": b"0"}
    producer.send(dead, b"v", headers={f"__dlq.errors.{k}": v for k, v in facts.items()})
    source = {"name": dead, "partition": 0, "offset": 0}
    draft = console.get("record/draft", **source)
    assert [each["name"] for each in draft["headers"]] == ["trace"]
    admin.delete_records({TopicPartition(name, 0): 1})
    resend = partial(console.post, "record/resend", **source, to=name, value="w")
    with pytest.raises(Refused, match="its headers cannot be copied"):
        resend(isRestored=draft["isRestored"])
    assert resend(isRestored=console.get("record/draft", **source)["isRestored"])["offset"] == "1"


def test_a_copy_with_only_headers_replaces_its_deleted_original(console, topic, producer, admin):
    name = topic()
    console.post("topic/create", name=(dead := f"{name}.dead"), partitions=1)
    producer.send(name, None, headers=(own := {"trace": b"1"}))
    facts = {"topic": name.encode(), "partition": b"0", "offset": b"0"}
    producer.send(dead, None, headers=own | {f"__dlq.errors.{k}": v for k, v in facts.items()})
    source = {"name": dead, "partition": 0, "offset": 0}
    draft = console.get("record/draft", **source)
    admin.delete_records({TopicPartition(name, 0): 1})
    assert "not copied" not in console.get("record/draft", **source)["note"]
    console.post("record/resend", **source, to=name, isRestored=draft["isRestored"])
    assert (
        console.get("record/draft", name=name, partition=0, offset=1)["headers"] == draft["headers"]
    )


def test_mistyped_keys_and_partitions_are_explained(console, topic, registry):
    registry.add(f"{(name := topic())}-key", '"string"')
    with pytest.raises(Refused, match="A string needs quotes"):
        console.post("record/write", name=name, key="abc", keyAs="registry", value="")
    for text in ("x", "2-1"):
        with pytest.raises(Refused, match=f"“{text}” is neither a partition nor an ascending"):
            console.get("records", name=name, partitions=f"0, {text}")


def test_large_avro_value_is_decoded_in_the_list(console, topic, producer, registry):
    name = topic()
    text = registry.add(f"{name}-value", '"bytes"')
    producer.send(name, framed(text, b"x" * 200_000 + b"needle"))
    (record,) = console.everything(name, search="NEEDLE")
    assert (record["value"]["text"][:3], record["value"]["isCut"]) == ('"xx', True)


def test_search_says_when_the_registry_is_down(shared_broker, topic, producer):
    name = topic()
    producer.send(name, framed({"id": 1}, b"\x02\x00"))
    url = f"http://127.0.0.1:{free_port()}"
    with ConsoleThread(ConsoleOptions(shared_broker.bootstrap, schema_registry=url)) as running:
        page = ConsoleClient(running.url).get("records", name=name, search="PENDING")
    assert page["missing"][0].startswith("Some records were searched without their schema")


def test_protobuf_with_indexes_in_a_header_is_shown_with_its_warning_and_edited(
    console, topic, producer, registry
):
    name = topic()
    head = framed(add_shop_schema(registry, f"{name}-value"), b"\4\2\2")
    producer.send(name, b"\x10\1\x78\1", headers=[("__value_schema_id", head)])
    page = console.get("records", name=name, filter="state = PAID")
    assert "shop.Order.Line does not know" in (note := page["records"][0]["value"]["note"])
    assert note in page["missing"][0]
    edit = {"value": '{"state": "PAID"}', "valueAs": "registry", "valueMessage": "shop.Order.Line"}
    copy = console.post("record/resend", name=name, partition=0, offset=0, to=name, **edit)
    assert stored(console, name, copy) == b"\x10\1"
    assert console.get("record", name=name, **copy)["headers"] == page["records"][0]["headers"]
    producer.send(name, b"\x10\1", headers=[("__value_schema_id", b"7")])
    assert "does not hold a schema id" in console.everything(name)[0]["value"]["note"]


def test_int64_values_are_not_taken_for_unknown_schema_ids(console, topic, producer, registry):
    name = topic()
    for number in (5, 1772366400000):
        producer.send(name, number.to_bytes(8))
    assert [each["value"]["note"] for each in console.everything(name)] == ["", ""]
    registry.add(f"{name}-value", PAYMENT)
    assert "not found" in console.everything(name)[0]["value"]["note"]


def test_ambiguous_avro_input_is_written_with_a_warning(console, topic, registry):
    registry.add(f"{(name := topic())}-value", '"bytes"')
    written = console.post("record/write", name=name, key="", value='"ÿ"', valueAs="registry")
    assert "--avro-json" in written["warning"]
