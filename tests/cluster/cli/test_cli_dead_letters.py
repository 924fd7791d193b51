"""`minikafka dead-letters` lists what services have given up on, and sends it back unchanged."""

import asyncio
import json
import time
from collections.abc import Mapping
from random import Random
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import committed_records, committed_values, new_topic
from harness.tools.commands import Commands
from harness.waiting import eventually

from minikafka.operations import Survey
from minikafka.operations.dead_letters import (
    OffsetRange,
    Resender,
    Selection,
    open_scan,
    plan_resend,
)
from minikafka_client import (
    Admin,
    NewTopic,
    Producer,
    ResourceType,
    Retry,
    Service,
    ShareConsumer,
    ShareService,
    TopicPartition,
)


class Topics:
    """An original topic with two partitions, and its dead-letter topic."""

    def __init__(self, broker: RunningBroker, original: str, dead: str) -> None:
        self.broker, self.original, self.dead = broker, original, dead
        self.commands = Commands(broker.bootstrap)

    @classmethod
    async def create(cls, broker: RunningBroker, dead: Mapping[str, str] | None = None) -> Topics:
        return cls(broker, await new_topic(broker, 2), await new_topic(broker, 1, dead))

    def headers(self, offset: object, **facts: object) -> dict[str, bytes]:
        facts = {"topic": self.original, "partition": 1, "offset": offset, **facts}
        return {f"dead-letter.{k.replace('_', '.')}": str(v).encode() for k, v in facts.items()}

    def write(self, *records: tuple[bytes, Any], **options: Any) -> None:
        async def write() -> None:
            async with Producer(self.broker.bootstrap, **options) as producer:
                for time_ms, (value, headers) in enumerate(records, 1_800_000_000_000 - 10**10):
                    await producer.send(self.dead, value, headers=headers, timestamp_ms=time_ms)

        asyncio.run(write())

    def run(self, action: str, *words: object, code: int = 0) -> tuple[Any, str]:
        done = self.commands.run("dead-letters", action, self.dead, *words, "--json", code=code)
        return json.loads(done.out or "null"), done.err

    def resent(self) -> list[bytes | None]:
        return asyncio.run(committed_values(self.broker, self.original))


@pytest.fixture
def topics(shared_broker: RunningBroker) -> Topics:
    forever = {"retention.ms": "-1", "message.timestamp.after.max.ms": str(2**63 - 1)}
    return asyncio.run(Topics.create(shared_broker, forever))


@pytest.mark.parametrize("kind", [Service, ShareService])
def test_records_return_unchanged_even_after_failing_twice(
    shared_broker: RunningBroker, kind: Any
) -> None:
    topics = asyncio.run(Topics.create(shared_broker, {"cleanup.policy": "compact"}))
    originals = [
        (1, b"\xff\x00", b"\x80\n", (("a", b"\xfe"), ("a", None))),
        (1, b"tombstone", None, ()),
        (1, None, b"", ()),
    ]

    async def fail_all(records: list[Any]) -> None:
        async with Producer(shared_broker.bootstrap) as producer:
            for number, key, value, headers in records:
                producer.post(topics.original, value, key=key, headers=headers, partition=number)
        options = {"start": "earliest", "retry": Retry(1), "dead_letter_topic": topics.dead}
        async with kind(
            lambda _: 1 / 0, shared_broker.bootstrap, topics.original, group=topics.dead, **options
        ) as service:
            await eventually(lambda: service.metrics()["dead-letter-total"] == 3)

    asyncio.run(fail_all(originals))
    table = topics.commands.run("dead-letters", "list", topics.dead).out.splitlines()
    assert len(table) == 4
    assert all("ZeroDivisionError: division by zero" in row for row in table[1:])
    assert topics.run("resend", "--all")[0]["topics"] == [{"topic": topics.original, "records": 3}]
    asyncio.run(fail_all([]))
    listed = topics.run("list")[0]
    assert sorted(each["origin"]["offset"] for each in listed) == list(range(6))
    assert {(each["group"], each["attempts"]) for each in listed} == {(topics.dead, 1)}
    topics.run("resend", "0:3-5")
    found = asyncio.run(committed_records(shared_broker, topics.original))
    returned = [(each.partition, each.key, each.value, tuple(each.headers)) for each in found]
    assert sorted(returned, key=repr) == sorted(3 * originals, key=repr)


async def rejected_by_a_share_group(broker: RunningBroker, *, copy: bool) -> Topics:
    """Return topics with the broker's dead letters for three records of partition 1."""
    original = await new_topic(broker, 2)
    topics = Topics(broker, original, f"dlq.{original}")
    async with Admin(broker.bootstrap) as admin, Producer(broker.bootstrap) as producer:
        enabled = {"errors.deadletterqueue.group.enable": "true"}
        await admin.create_topic(NewTopic(topics.dead, 1, configs=enabled))
        configs = {"topic.name": topics.dead, "copy.record.enable": str(copy)}
        configs = {f"errors.deadletterqueue.{key}": value for key, value in configs.items()}
        await admin.alter_configs(ResourceType.GROUP, original, configs)
        await producer.send(original, b"0", partition=1, headers={"own": b"h"})
        await producer.send(original, None, key=b"tombstone", partition=1)
        await producer.send(
            original, b"2", partition=1, timestamp_ms=time.time_ns() // 10**6 + 10**6
        )
    options: dict[str, Any] = {"group": original, "start": "earliest"}
    async with ShareConsumer(broker.bootstrap, original, **options) as consumer:
        async for record in consumer.records():
            consumer.reject(record)
            if record.offset == 2:
                break
    await eventually(lambda: committed_values(broker, topics.dead), lambda found: len(found) == 3)
    return topics


@pytest.mark.parametrize("copy", [False, True])
def test_a_brokers_dead_letters_are_resent_from_their_originals(
    shared_broker: RunningBroker, copy: bool
) -> None:
    topics = asyncio.run(rejected_by_a_share_group(shared_broker, copy=copy))
    listed = topics.run("list", "--cause", "rejected", "--group", topics.original)[0]
    assert [(each["origin"]["offset"], each["attempts"]) for each in listed] == [
        (0, 1),
        (1, 1),
        (2, 1),
    ]
    topics.run("resend", "--all")
    found = asyncio.run(committed_records(shared_broker, topics.original))
    records = [(each.partition, each.key, each.value, each.headers) for each in found]
    assert records[3:] == records[:3]

    async def delete_before(offset: int) -> None:
        async with Admin(shared_broker.bootstrap) as admin:
            await admin.delete_records({TopicPartition(topics.original, 1): offset})

    asyncio.run(delete_before(1))
    if not copy:
        assert "0:0 cannot be resent" in topics.run("resend", "0:0", "0:2", code=1)[1]
    outcome, _ = topics.run("resend", "--all", code=0 if copy else 1)
    assert (outcome["withoutOriginal"], outcome["withoutHeaders"]) == (int(not copy), 0)
    assert topics.resent()[5:] == [b"0", None, b"2"][not copy :]
    if copy:
        found = asyncio.run(committed_records(shared_broker, topics.original))
        assert dict(found[5].headers) == {"own": b"h"}
        asyncio.run(delete_before(2))
        assert topics.run("resend", "--all")[0]["withoutHeaders"] == 1


def test_records_of_a_recreated_topic_are_not_mistaken_for_originals(
    shared_broker: RunningBroker,
) -> None:
    topics = asyncio.run(rejected_by_a_share_group(shared_broker, copy=False))
    later_ms = topics.run("list")[0][-1]["timestamp"] + 1

    async def recreate() -> None:
        async with (
            Admin(shared_broker.bootstrap) as admin,
            Producer(shared_broker.bootstrap) as new,
        ):
            await admin.delete_topic(topics.original)
            await admin.create_topic(NewTopic(topics.original, 2))
            await new.send(topics.original, b"other", partition=1, timestamp_ms=later_ms)

    asyncio.run(recreate())
    assert topics.run("resend", "--all", code=1)[0]["withoutOriginal"] == 3
    assert topics.resent() == [b"other"]


def test_filters_and_positions_select_dead_letters(topics: Topics) -> None:
    topics.write(
        (b"0", topics.headers(0, group="a", error_class="KeyError")),
        (b"1", topics.headers(1, group="b", error_message="no \x1b[2J\nkey")),
        (b"2", topics.headers(2, group="a", topic="other")),
        (b"3", topics.headers("x" * 9, partition="9" * 5000, attempts=-1)),
    )

    def listed(*words: object) -> str:
        return "".join(each["value"] for each in topics.run("list", *words)[0])

    second_ms = topics.run("list")[0][1]["timestamp"]
    assert listed("--group", "a") == "02"
    assert listed("--cause", "KEY") == "01"
    assert listed("--origin", topics.original, "-n", 2, "--since", second_ms) == "13"
    assert listed("--until", second_ms) == "0"
    assert listed("0:3", "0:0-1", "0:1", "0:3-99") == "013"
    assert listed("--cause", "nothing", "--since", "-1h") == ""
    assert "\x1b" not in topics.commands.run("dead-letters", "list", topics.dead).out
    assert "no record was found at 0:4" in topics.run("resend", "0:0", "0:4", code=1)[1]
    assert "has no partition 7" in topics.run("resend", "7:0", code=1)[1]
    for wrong in ([], ["0:2-1"], ["17"], ["0:0", "--all"], ["--cause", ""]):
        topics.run("resend", *wrong, code=2)
    assert topics.run("resend", "0:0", "--dry-run")[0]["executed"] is False
    declined = topics.commands.answering("n", "dead-letters", "resend", topics.dead, "0:0")
    assert (declined.code, "This resends 1 dead letter" in declined.err) == (1, True)
    topics.run("resend", "0:1-3", "--origin", topics.original)
    assert sorted(topics.resent()) == [b"1", b"3"]


def test_skipped_records_are_reported_and_no_topic_is_created(topics: Topics) -> None:
    gone = f"{topics.original}-gone"
    topics.write(
        (b"twice", topics.headers(0, group="a")),
        (b"foreign", {}),
        (b"twice", topics.headers(0, group="b")),
        (b"recreated", topics.headers(0, partition=1)),
        (b"orphan", topics.headers(1, topic=gone)),
        (None, topics.headers(2, error_class="UnreadableBatch")),
    )
    outcome, messages = topics.run("resend", "--all", code=1)
    assert [outcome[key] for key in ("duplicates", "withoutOrigin", "undeliverable")] == [1, 1, 1]
    assert outcome["withoutContent"] == 1
    assert f"{gone}: UNKNOWN_TOPIC_OR_PARTITION" in messages
    assert "names no original topic" in topics.run("resend", "0:1", code=1)[1]
    topics.run("resend", "0:1", "0:4", "--to", topics.original)
    assert sorted(topics.resent()) == [b"foreign", b"orphan", b"recreated", b"twice"]
    topics.commands.run("dead-letters", "list", gone, code=1)
    assert gone not in topics.commands.json("topics", "list")


def test_large_records_are_compressed_or_reported(topics: Topics) -> None:
    small = asyncio.run(new_topic(topics.broker, 1, {"max.message.bytes": "2000"}))
    topics.original = small
    values = [b"first", bytes(600_000), Random(0).randbytes(5000), b"last"]
    topics.write(*((value, topics.headers(n)) for n, value in enumerate(values)))
    outcome, messages = topics.run("resend", "--all", code=1)
    assert (outcome["failed"], "0:2: " in messages, "TOO_LARGE" in messages) == (1, True, True)
    assert topics.resent() == [b"first", bytes(600_000), b"last"]


def test_a_record_that_fits_only_when_compressed_is_not_overtaken(topics: Topics) -> None:
    topics.original = asyncio.run(new_topic(topics.broker, 1, {"max.message.bytes": "2000"}))
    sizes = [5000, 10, 1900, *[300] * 20, 5000, 10, *range(1920, 1940), 10]
    values = [bytes([number]) * size for number, size in enumerate(sizes)]
    topics.write(*((value, topics.headers(n)) for n, value in enumerate(values)))
    topics.run("resend", "--all")
    assert topics.resent() == values


async def test_a_resend_covers_only_what_was_committed_when_it_was_planned(
    shared_broker: RunningBroker,
) -> None:
    topics, client = await Topics.create(shared_broker), {"bootstrap": shared_broker.bootstrap}
    async with Admin(**client) as admin, Producer(**client, transactional_id=topics.dead) as writer:
        for n, end in enumerate((writer.abort_transaction, writer.commit_transaction, None)):
            await writer.begin_transaction()
            await writer.send(topics.dead, b"%d" % n, headers=topics.headers(n))
            if end is not None:
                await end()
        survey = Survey(admin, 60)
        async with open_scan(survey, topics.dead, Selection(), client) as scan:
            plan = await plan_resend(scan)
            await writer.commit_transaction()
            await Resender(scan, plan, client).resend()
    assert await committed_values(shared_broker, topics.original) == [b"1"]
    assert "an open transaction hides the records from offset 4" in survey.gaps[0].reason


def test_offset_ranges_are_clipped_and_merged() -> None:
    ranges = [(0, 8, 99), (0, 0, 3), (1, 6, 6), (0, 3, 3), (0, 4, 5)]
    selection = Selection(ranges=[OffsetRange(*each) for each in ranges])
    assert selection.offsets(0, range(2, 10)) == [range(2, 6), range(8, 10)]


def forged(topic: str) -> dict[str, bytes]:
    """Return the headers of a broker's dead letter for the first record of a topic."""
    facts = {"topic": topic.encode(), "partition": b"0", "offset": b"0"}
    return {f"__dlq.errors.{name}": value for name, value in facts.items()}


def test_every_topic_that_headers_name_is_shown_before_the_confirmation(topics: Topics) -> None:
    async def write() -> str:
        foreign = await new_topic(topics.broker, 1)
        async with Producer(topics.broker.bootstrap) as producer:
            await producer.send(foreign, b"confidential")
            for name in (*decoys, foreign):
                producer.post(topics.dead, None, headers=forged(name))
        return foreign

    decoys = [f"0-decoy-{number}" for number in range(60)]
    foreign = asyncio.run(write())
    words = ("--all", "--to", topics.original)
    declined = topics.commands.answering("n", "dead-letters", "resend", topics.dead, *words)
    assert f"0-decoy-9, {foreign}. " in declined.err.partition("Continue?")[0]
    outcome, _ = topics.run("resend", *words, "--dry-run", code=1)
    assert outcome["readsFrom"] == [*sorted(decoys), foreign]
    assert topics.run("resend", *words, "--origin", topics.original)[0]["readsFrom"] == []
    assert topics.resent() == []
    assert f"read from {foreign}. " in topics.run("resend", *words, "--origin", foreign)[1]
    assert topics.resent() == [b"confidential"]
