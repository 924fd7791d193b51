"""`Cluster.advance` triggers retention, compaction and timeouts."""

import pytest
from confluent_kafka import KafkaException, TopicPartition
from harness.waiting import wait_until
from testing.foreign_clients import PATIENCE_S, next_message

from minikafka.testing import connect
from minikafka_client import Consumer


def test_retention_deletes_records_exactly_when_they_expire(three, clients):
    three.create_topic("t")
    clients.writer().send("t")
    three.advance("6d23h59m")
    assert len(three.records("t")) == 1
    three.advance("1m")
    assert clients.consumer().get_watermark_offsets(TopicPartition("t", 0), PATIENCE_S) == (1, 1)


@pytest.mark.parametrize("policy", ["delete", "compact,delete"])
def test_records_written_after_an_advance_age_from_then_and_keep_timestamps(one, clients, policy):
    one.create_topic("t", config={"cleanup.policy": policy, "segment.ms": 3_600_000})
    one.advance("30d")
    clients.writer().send("t", key=b"k", timestamp=1234)
    one.faults.kill(1).end()
    one.advance("6d")
    assert [record.timestamp_ms for record in one.records("t")] == [1234]
    one.advance("1d")
    assert one.records("t") == []


def test_advance_by_zero_runs_retention_and_moves_no_clock(one, clients):
    one.create_topic("t")
    one.create_topic("old", config={"retention.ms": 3_600_000})
    writer = clients.writer()
    writer.send("t")
    for _ in range(2):  # The second record must age from its timestamp too.
        writer.send("old", timestamp=1234)
        assert one.advance(0) == 0
        assert (len(one.records("t")), len(one.records("old"))) == (1, 0)
    assert [one.advance(each) for each in ("1m", 0, 0.5)] == [60, 60, 60.5]


def test_advance_compacts_and_removes_tombstones(one, clients):
    one.create_topic("t", config={"cleanup.policy": "compact"})
    writer = clients.writer()
    for key, value in ((b"a", b"1"), (b"b", b"2"), (b"a", b"3"), (b"b", None)):
        writer.send("t", value, key=key)
    one.advance("1d")
    one.assert_values("t", ["1", "2", "3", None])
    one.advance("6d")
    one.assert_values("t", ["3", None])
    writer.send("t", bytes(1000), key=b"c")
    one.advance("7d")
    assert [record.key for record in one.records("t")] == [b"a", b"c"]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_member_times_out_only_if_silent_and_then_its_offsets_expire(one, clients, protocol):
    one.create_topic("t")
    clients.writer().send("t")
    consumer = clients.consumer(group_protocol=protocol)
    consumer.subscribe(["t"])
    consumer.commit(next_message(consumer), asynchronous=False)
    before = one.wait_for_group("g")
    one.advance("30d")
    with one.faults.cut(client="reader"):
        one.advance("10s", silent="reader")
        assert one.group("g") == before
        one.advance("8d", silent="reader")
        assert one.group("g") == ("Dead", 0, [], {})


def test_a_member_that_has_disconnected_times_out(one):
    one.create_topic("t")
    with connect(Consumer, one.bootstrap, "t", group="g", group_instance_id="static") as consumer:
        wait_until(lambda: consumer.next_batch(timeout_ms=10) or consumer.assignment)
    wait_until(lambda: not one.clients())
    assert len(one.group("g").members) == 1
    one.advance("1m")
    assert one.group("g").members == []


def test_transaction_times_out_only_if_silent(one, clients):
    one.create_topic("t", config={"retention.ms": -1})
    writer = clients.writer(transactional_id="tx")
    writer.send("t", b"kept")
    one.advance("30d")
    one.advance("10s", silent="tx")
    writer.client.commit_transaction(PATIENCE_S)
    one.advance("30d")
    writer.client.begin_transaction()
    writer.send("t", b"lost")
    one.advance("2m", silent="tx")
    with pytest.raises(KafkaException):
        writer.client.commit_transaction(PATIENCE_S)
    one.assert_values("t", ["kept"])


def test_reset_restores_the_clock(one, clients):
    def stamp():
        one.create_topic("t", config={"message.timestamp.type": "LogAppendTime"})
        clients.writer(allow_auto_create_topics=False).send("t")
        return one.records("t")[0].timestamp_ms

    one.advance("10d")
    ahead = stamp()
    one.reset()
    assert round((ahead - stamp()) / 86_400_000) == 10


def test_a_node_that_restarts_after_a_reset_does_not_warn_about_its_clock(one):
    one.advance("10d")
    one.create_topic("t")
    one.reset()
    one.faults.kill(1)
    one.faults.restart(1)
    assert not [event for event in one.events() if "clock" in event.text]


def test_invalid_arguments_raise_helpful_errors(one):
    for duration in ("7 days", "1h7", -1, float("inf"), None):
        with pytest.raises(ValueError, match="not a duration"):
            one.advance(duration)
    with pytest.raises(ValueError, match="nobody"):
        one.advance("1m", silent="nobody")
