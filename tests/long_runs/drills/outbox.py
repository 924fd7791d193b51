"""Runs the outbox relay of docs/client/system.md on PostgreSQL, as it is and with planted bugs."""

import json
import os
import signal

import pytest
from harness.waiting import wait_until

from long_runs.drills.postgresql import installed_driver
from long_runs.drills.shop import PAGE, insert, insert_orders, opened_shop, order

WAITING = "SELECT key, error IS NOT NULL FROM outbox ORDER BY id"
OVERSIZED = order(0, note="x" * 2_000_000)
DELETE = """await db.execute("DELETE FROM outbox WHERE id = ANY(%s)", [sent])"""


@pytest.fixture(scope="module")
def driver(tmp_path_factory):
    return installed_driver(tmp_path_factory.mktemp("packages"))


@pytest.fixture
def shop(kafka, tmp_path, driver):
    kafka.create_topic("orders", 1)
    with opened_shop(tmp_path, kafka.bootstrap, driver) as opened:
        opened.create_outbox()
        yield opened


def published(kafka):
    return [json.loads(each.value)["id"] for each in kafka.records("orders")]


def drill(shop, options=""):
    shop.sql("\\connect postgres\nCREATE DATABASE shop_test TEMPLATE shop")
    command = shop.reader.start(f"sh drill-relay.sh {options}")
    return command.wait(timeout_s=1500), "\n".join(command.lines)


def test_the_relay_passes_the_drill(shop):
    status, output = drill(shop)
    assert (status, "9 passed, 0 failed" in output) == (0, True), output


def test_the_drill_catches_a_relay_that_deletes_failed_rows(shop):
    shop.edit("relay.py", "in results if error is None]", "in results]")
    status, output = drill(shop, "--only refused_write --timeout 20s")
    assert (status, "refused_write: lost" in output) == (1, True), output


@pytest.mark.kafka(brokers=3)
def test_the_relay_survives_a_restart_of_postgresql_and_a_killed_broker(shop, kafka):
    relay = shop.reader.start("python relay.py")
    shop.sql(insert_orders(range(20)))
    shop.wait_for(WAITING)
    with kafka.faults.kill(kafka.leader("orders")):
        shop.sql(insert_orders(range(20, 40)))
        with shop.server.down():
            relay.expect("...cannot use the database...")
        shop.sql(insert_orders(range(40, 60)))
        shop.wait_for(WAITING)
    assert set(published(kafka)) == set(range(60))
    assert relay.process.poll() is None


@pytest.mark.parametrize("sends_successors", [False, True])
def test_a_refused_row_is_parked_with_its_successors(shop, kafka, sends_successors):
    """The relay finds all rows at once, so it could have the successor in flight."""
    if sends_successors:
        shop.edit("relay.py", "DISTINCT ON (key)", "")
    shop.sql(insert("ann", OVERSIZED) + insert("ann", order(1)) + insert("kim", order(2)))
    shop.reader.start("python relay.py")
    shop.wait_for("SELECT key FROM outbox WHERE error IS NOT NULL ORDER BY id", "ann")
    if sends_successors:
        assert published(kafka) == [1, 2]
        return
    shop.sql(insert("ann", order(3)) + insert("kim", order(4)))
    shop.wait_for(WAITING, "ann|t", "ann|f", "ann|f")
    assert published(kafka) == [2, 4]

    shop.sql(f"UPDATE outbox SET value = '{order(0)}' WHERE id = 1")
    shop.reader.follow(PAGE, "Release a parked row")
    shop.wait_for(WAITING)
    assert published(kafka) == [2, 4, 0, 1, 3]


def test_a_row_that_the_producer_refuses_is_parked_too(shop, kafka):
    """The producer never sends a record that is larger than a broker's request may be."""
    giant = insert("ann", "x").replace("'x'", "repeat('x', 101 << 20)")
    shop.sql(giant + insert("ann", order(1)) + insert("kim", order(2)))
    shop.reader.start("python relay.py")
    shop.wait_for(WAITING, "ann|t", "ann|f")
    assert published(kafka) == [2]


def test_more_parked_rows_than_a_round_reads_do_not_delay_other_keys(shop, kafka):
    shop.sql(insert("ann", OVERSIZED) + insert("ann", order(1)) * 600 + insert("kim", order(2)))
    shop.reader.start("python relay.py")
    shop.wait_for("SELECT key, count(*) FROM outbox GROUP BY key", "ann|601")
    assert published(kafka) == [2]


@pytest.mark.parametrize("repeats_whole_round", [False, True])
def test_a_failing_row_causes_no_copies_of_other_rows(shop, kafka, repeats_whole_round):
    if repeats_whole_round:
        shop.edit("relay.py", DELETE, f"len(sent) == len(rows) and {DELETE}")
    kafka.create_topic("receipts", 2)
    shop.sql("".join(insert(number, "{}", topic="receipts") for number in range(10)))
    refusal = "Produce", "TOPIC_AUTHORIZATION_FAILED"
    with kafka.faults.error(*refusal, topic="receipts", partition=0) as fault:
        shop.reader.start("python relay.py")
        wait_until(lambda: fault.hits >= 3)
    shop.wait_for(WAITING)
    keys = sorted(int(each.key) for each in kafka.records("receipts"))
    assert (keys == list(range(10))) != repeats_whole_round


def test_a_failing_topic_does_not_hold_up_another(shop, kafka):
    """The failing rows are older, and more than a round reads."""
    kafka.create_topic("receipts")
    shop.sql("".join(insert(number, "{}", topic="receipts") for number in range(600)))
    shop.sql(insert_orders([1]))
    with kafka.faults.error("Produce", "TOPIC_AUTHORIZATION_FAILED", topic="receipts"):
        shop.reader.start("python relay.py")
        shop.wait_for("SELECT topic, count(*) FROM outbox GROUP BY topic", "receipts|600")
    shop.wait_for(WAITING)
    assert (published(kafka), len(kafka.records("receipts"))) == ([1], 600)


@pytest.mark.parametrize("has_cursor", [False, True])
def test_a_row_that_commits_after_a_higher_id_is_published(shop, kafka, has_cursor):
    if has_cursor:
        shop.sql("CREATE TABLE position AS SELECT 0::bigint AS last")
        shop.edit("relay.py", "AND NOT", "AND id > (TABLE position) AND NOT")
        advance = """await db.execute("UPDATE position SET last = %s", [max(sent)])"""
        shop.edit("relay.py", DELETE, f"{advance}; {DELETE}")
    shop.reader.start("python relay.py")
    with shop.transaction(insert_orders([1])):
        shop.sql(insert_orders([2]))
        shop.wait_for(WAITING)
    shop.sql(insert_orders([3]))
    shop.wait_for("SELECT count(*) FROM outbox WHERE key = '3'", "0")
    assert published(kafka) == ([2, 3] if has_cursor else [2, 1, 3])


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "frozen"])
def test_a_standby_waits_and_takes_over(shop, kafka, end):
    """A frozen relay keeps its connections open, as one on a vanished host seems to."""
    locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
    # A session that has a `backend_xmin` keeps VACUUM from removing the rows deleted since.
    standing_by = """SELECT count(*) FROM pg_stat_activity
        WHERE query LIKE 'SELECT pg_%advisory_lock%' AND backend_xmin IS NULL"""
    if end == signal.SIGSTOP:
        shop.edit("relay.py", "'3min'", "'20s'")
    first = shop.reader.start("python relay.py")
    shop.wait_for(locks, "2")
    shop.reader.start("python relay.py")
    shop.sql(insert_orders([1]))
    shop.wait_for(WAITING)
    shop.wait_for(standing_by, "2")
    os.killpg(first.process.pid, end)
    shop.sql(insert_orders([2]))
    shop.wait_for(WAITING)
    first.stop(signal.SIGKILL)
    assert published(kafka) == [1, 2]
    assert [dict(each.headers)["outbox-id"] for each in kafka.records("orders")] == [b"1", b"2"]
