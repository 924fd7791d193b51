"""Tries the rows about the SDK's clients and the test kit on 0.14.0 and on this version."""

import re
from pathlib import Path

import pytest
from harness.installer import install
from operating.changed_defaults.releases import BOOTSTRAP
from operating.changed_defaults.rows import tries

from minikafka.testing import Cluster
from minikafka_client import NewTopic, TopicPartition
from minikafka_client.blocking import Admin

ONE_SHARD = {
    "share.coordinator.state.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
SAFE_CONFIGS = "--set share.auto.offset.reset=earliest --set share.isolation.level=read_committed"


def printed(output: str) -> list[str]:
    """Return the values in an output, which are the lines without a space."""
    return [line for line in output.splitlines() if " " not in line]


@tries("A project with pytest 8")
def test_old_pytest(row, old, new, tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text("def test_other(): ...\ndef test_kit(kafka): ...\n")
    (tmp_path / "versions.txt").write_text("pytest<9\n")
    packages = ["--target", str(tmp_path / "pytest-8"), "pytest"]
    assert install(packages, constraints=str(tmp_path / "versions.txt"))
    older = "PYTHONPATH=pytest-8 python -m pytest test_it.py"
    assert "2 passed" in old.run(older)
    output = new.run(older, status=1)
    assert "1 passed, 1 error" in output
    assert "upgrade pytest 8." in output
    assert "2 passed" in new.run("pytest test_it.py")


@tries("A program that discards the results")
def test_discarded_results(row, old, new, node) -> None:
    def asynchronous(options: str = "") -> str:
        return f"""
            import asyncio
            from minikafka_client import Producer

            async def main():
                async with Producer(BOOTSTRAP, {options}) as producer:
                    producer.send("small", bytes(2000))
                    await producer.flush()
                    print("flushed")

            asyncio.run(main())
        """

    def blocking(options: str = "") -> str:
        return f"""
            with Producer(BOOTSTRAP, {options}) as producer:
                producer.submit("small", bytes(2000))
                producer.flush()
                print("flushed")
        """

    old.serve(node)
    old.run("minikafka topics create small -c max.message.bytes=1000")
    hook = f"{row.advises('on_failure')}=lambda *_: print('reported')"
    for program in (asynchronous, blocking):
        for release, flushes in ((old, True), (new, False)):
            output = release.python(program(), status=1)
            assert "RecordsLost: " in output
            assert ("flushed" in printed(output)) == flushes
        assert printed(new.python(program(hook))) == ["reported", "flushed"]


@tries("A transaction whose group's offset")
def test_offset_that_was_moved_ahead(row, old, new, node) -> None:
    def copying(group: str, way: str) -> str:
        """Copy one record, although the group's offset moves to 2 after the consumer's start."""
        return f"""
            from minikafka_client.blocking import Admin

            def with_calls():
                producer.begin_transaction()
                try:
                    producer.send("{group}", record.value)
                    producer.send_offsets(consumer)
                    producer.commit_transaction()
                except ClientError:
                    producer.abort_transaction()
                    raise

            def with_block():
                with producer.transaction(consumer):
                    producer.send("{group}", record.value)

            with (
                Consumer(BOOTSTRAP, group="{group}", auto_commit_ms=None) as consumer,
                Producer(BOOTSTRAP, transactional_id="{group}") as producer,
                Admin(BOOTSTRAP) as admin,
            ):
                consumer.assign([partition := TopicPartition("orders", 0)])
                record = next(consumer)
                admin.alter_group_offsets("{group}", {{partition: 2}})
                try:
                    {"with_calls" if way else "with_block"}()
                except ClientError as error:
                    print("retriable:", error.retriable, error)
                    {way}
                    record = next(consumer)
                    with_calls()
        """

    def copies(group: str) -> str:
        return new.run(f"minikafka consume {group} -e")

    old.serve(node, ONE_SHARD)
    old.run("printf '%s\\n' a b c | minikafka produce orders")
    assert (old.python(copying("old", "pass")), copies("old")) == ("", "a")
    assert row.is_seen_in(new.python(copying("unchanged", "pass"), status=1).splitlines()[-1])
    for group, way, copied in (
        ("rewinding", f"consumer.{row.advises('seek_to_committed()')}", "c"),
        ("block", "", "c"),
        ("seeking", f"consumer.{row.advises('seek')}(partition, 0)", "a"),
    ):
        output = new.python(copying(group, way))
        assert row.is_seen_in(output)
        assert ("ILLEGAL_GENERATION" if way else "retriable: True") in output
        assert copies(group) == copied


@tries("A program that catches `DeserializationError`")
def test_loop_that_catches_deserialization_errors(row, old, new, node) -> None:
    def reading(caught: str, reaction: str = "", options: str = "") -> str:
        return f"""
            options = dict(value_deserializer=int, until="end", {options})
            with Consumer(BOOTSTRAP, "numbers", **options) as consumer:
                for _ in range(4):
                    try:
                        for record in consumer:
                            print(record.value)
                        break
                    except {caught} as error:
                        print(type(error).__name__)
                        {reaction}
        """

    failure = "DeserializationError"
    retry = "consumer.seek(TopicPartition(error.topic, error.partition), error.offset)"
    old.serve(node)
    old.run("printf '%s\\n' 1 two 3 | minikafka produce numbers")
    assert printed(old.python(reading(failure))) == ["1", failure, "3"]
    assert printed(old.python(reading(failure, retry))) == ["1", *4 * [failure]]
    for reaction in ("", retry):
        output = new.python(reading(failure, reaction), status=1)
        assert output.splitlines()[:2] == ["1", failure]
        assert "ConfigError: " in output.splitlines()[-1]
    assert printed(new.python(reading("Exception"))) == ["1", failure, *3 * ["ConfigError"]]
    hook = f"{row.advises('on_deserialization_error')}=lambda error: print(error.record.value)"
    for release in (old, new):
        assert printed(release.python(reading(failure, options=hook))) == ["1", "b'two'", "3"]


def worker(group: str, options: str = "") -> str:
    """Return a program that adds jobs until it receives one, and prints that one."""
    return f"""
        with ShareConsumer(BOOTSTRAP, "jobs", group="{group}", {options}) as worker:
            with Producer(BOOTSTRAP) as producer:
                while not (jobs := worker.next_batch(timeout_ms=1000)):
                    producer.send("jobs", b"later")
            print(jobs[0].value.decode())
    """


@tries("A share worker that may describe")
def test_worker_that_cannot_store_configs(row, old, new, node) -> None:
    authorizer = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    old.serve(node, ONE_SHARD | authorizer)
    old.run(f"""
        echo existing | minikafka produce jobs
        minikafka configs alter group team-prepared {SAFE_CONFIGS}
        minikafka acls add --allow-principal User:ANONYMOUS --group team- \\
          --resource-pattern-type prefixed --operation Read --operation DescribeConfigs
    """)
    assert printed(old.python(worker("team-old"))) == ["later"]
    new.serve(node)
    command = "minikafka consume jobs --share team-new -e"
    for refusal in (new.python(worker("team-new"), status=1), new.run(command, status=1)):
        assert f"configs alter group team-new {SAFE_CONFIGS}" in refusal
    assert printed(new.python(worker("team-prepared"))) == ["existing"]
    assert printed(new.python(worker("team-new", row.advises('start="stored"')))) == ["later"]
    new.run("echo last | minikafka produce jobs")
    assert printed(new.run(f"{command} {row.advises('-o stored')}"))[-1] == "last"


@tries("A share worker that may describe")
def test_worker_without_a_coordinator(row, old, new, monkeypatch) -> None:
    def starting(group: str, options: str = "") -> str:
        return f"""
            options = dict(group="{group}", connect_timeout_ms=5000, {options})
            with ShareConsumer(BOOTSTRAP, "jobs", **options):
                print("started")
        """

    with Cluster() as kafka, Admin(kafka.bootstrap) as admin:
        monkeypatch.setenv(BOOTSTRAP, kafka.bootstrap)
        admin.create_topic(NewTopic("jobs"))
        admin.list_group_offsets("creates-the-offsets-topic")
        new.run(f"minikafka configs alter group prepared {SAFE_CONFIGS}")
        kafka.faults.error("FindCoordinator", "COORDINATOR_NOT_AVAILABLE")
        assert printed(old.python(starting("old"))) == ["started"]
        assert "Timeout: " in new.python(starting("new"), status=1).splitlines()[-1]
        for program in (starting("prepared"), starting("new", row.advises('start="stored"'))):
            assert printed(new.python(program)) == ["started"]


@tries("A share worker that may describe")
def test_group_that_began_at_the_end(row, old, new, node) -> None:
    stored = row.advises('start="stored"')
    old.serve(node, ONE_SHARD)
    old.run("echo existing | minikafka produce jobs")
    # Like another client's worker on Apache Kafka, these leave their groups without a start offset.
    new.python(f"""
        import asyncio
        from minikafka_client import ShareConsumer

        async def join(group):
            async with ShareConsumer(BOOTSTRAP, "jobs", group=group, {stored}) as worker:
                while not worker.assignment:
                    await asyncio.sleep(0.05)

        for group in ("old", "new", "earliest", "latest"):
            asyncio.run(join(group))
    """)
    assert printed(old.python(worker("old"))) == ["existing"]
    for start in ("earliest", "latest"):
        old.run(f"minikafka configs alter group {start} {SAFE_CONFIGS.replace('earliest', start)}")
    new.serve(node)
    assert "has no start offset in jobs-0" in new.python(worker("new"), status=1)
    assert printed(new.python(worker("earliest"))) == ["existing"]
    for program in (worker("latest"), worker("new", stored)):
        assert printed(new.python(program)) == ["later"]


@tries("A `Consumer` with topics or a pattern")
@pytest.mark.parametrize("topics", ["'orders'", "pattern='orders'"])
def test_bound_in_the_future(row, old, new, node, topics: str) -> None:
    def first_record(options: str = "") -> str:
        return f"""
            from datetime import UTC, datetime, timedelta

            until = datetime.now(UTC) + timedelta(hours=1)
            with Consumer(BOOTSTRAP, {topics}, until=until, {options}) as consumer:
                with Producer(BOOTSTRAP) as producer:
                    while not (records := list(consumer.records(timeout_ms=200))):
                        producer.send("orders", b"later")
                print(records[0].value.decode())
        """

    old.serve(node)
    old.run("echo existing | minikafka produce orders")
    assert printed(old.python(first_record())) == ["later"]
    assert "ConfigError: until is in the future" in new.python(first_record(), status=1)
    for start, first in (("earliest", "existing"), ("latest", "later")):
        assert printed(new.python(first_record(f"{row.advises('start')}='{start}'"))) == [first]


@tries("A `Service` without `max_pending`")
def test_records_behind_an_unfinished_one(row, old, new, node) -> None:
    def repeated(release, group: str, options: str = "") -> int:
        """Crash once the first record blocks its partition, and count the uncommitted results."""
        output = release.python(f"""
            import asyncio

            handled = []

            async def handle(record):
                if record.key == b"1":
                    await asyncio.Event().wait()
                handled.append(record.offset)

            async def main():
                service = Service(handle, BOOTSTRAP, "orders", group="{group}", {options})
                running = asyncio.create_task(service.run())
                while "is blocked" not in str(service.health().problem) and not running.done():
                    await asyncio.sleep(0.1)
                print(len(handled), flush=True)
                os._exit(0)

            asyncio.run(main())
        """)
        with Admin(node.bootstrap) as admin:
            committed = admin.list_group_offsets(group)
        assert committed.get(TopicPartition("orders", 0), 0) == 0
        return int(*printed(output))

    old.serve(node)
    old.run("seq -f '%g:' 50000 | minikafka produce orders -K :")
    assert repeated(old, "old") == pytest.approx(1000, rel=0.01)
    promised = int(re.search(r"about ([\d,]+)", row.seen)[1].replace(",", ""))
    assert repeated(new, "new") == pytest.approx(promised, rel=0.03)
    assert repeated(new, "bound", row.advises("max_pending=1000")) == pytest.approx(1000, rel=0.01)
