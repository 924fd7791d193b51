"""Tries the rows about the SDK on 0.13.0 and on this version, and follows their way forward."""

from pathlib import Path

from harness.schemas.registry_process import RunningRegistry
from harness.waiting import wait_until
from operating.changed_defaults.conditions import FREQUENT_CHECKS, slow_disk
from operating.changed_defaults.rows import tries

from minikafka_client import ResourceType
from minikafka_client.blocking import Admin, Producer


def export(options: str) -> str:
    return f"""
        with Consumer(BOOTSTRAP, "orders", until="end", {options}) as consumer:
            for record in consumer:
                print(record.value.decode())
    """


def printed(output: str) -> list[str]:
    """Return the values in an output, which are the lines without a space."""
    return [line for line in output.splitlines() if " " not in line]


@tries("A group whose `Consumer` omits")
def test_start_of_a_group(row, old, new, node) -> None:
    def read_by_groups(release, name: str) -> list[list[str]]:
        outputs = (
            release.python(export(f"group='{name}-sdk'")),
            release.run(f"minikafka consume orders -e --group {name}-plain"),
            release.run(f"minikafka consume orders -e -o stored -X group.id={name}-stored"),
        )
        return list(map(printed, outputs))

    old.serve(node)
    old.run("echo existing | minikafka produce orders")
    assert read_by_groups(old, "old") == 3 * [[]]
    # Like most groups that commit explicitly, these have no offset in a quiet partition.
    old.run("echo existing | minikafka produce other")
    reset = row.advises("minikafka groups reset-offsets GROUP --topic T --to-current --execute")
    for group in ("sdk", "plain", "stored"):
        for name in ("skipped", "prepared"):
            old.run(f"minikafka consume other -e -o beginning --group {name}-{group}")
        old.run(reset.replace("GROUP", f"prepared-{group}").replace(" T ", " orders "))
    new.serve(node)
    assert printed(new.python(export("group='brief', " + row.advises('start="latest"')))) == []
    assert (
        printed(new.run(f"minikafka consume orders -e --group own {row.advises('-o end')}")) == []
    )
    new.run("echo later | minikafka produce orders")
    assert read_by_groups(new, "skipped") == 3 * [["existing", "later"]]
    assert read_by_groups(new, "prepared") == 3 * [["later"]]


@tries("A share group that has not stored")
def test_configs_of_a_share_group(row, old, new, node) -> None:
    def stored(group: str) -> list[str]:
        with Admin(node.bootstrap) as admin:
            configs = admin.describe_configs(ResourceType.GROUP, group)
        return [configs[f"share.{key}"].value for key in ("auto.offset.reset", "isolation.level")]

    def work(release, group: str) -> list[str]:
        return printed(release.run(f"minikafka consume jobs --share {group} -e"))

    old.serve(node, FREQUENT_CHECKS)
    old.run("echo existing | minikafka produce jobs")
    assert (work(old, "old"), stored("old")) == ([], ["latest", "read_uncommitted"])
    keeping = "--set share.auto.offset.reset=latest --set share.isolation.level=read_uncommitted"
    old.run(row.advises(f"minikafka configs alter group GROUP {keeping}").replace("GROUP", "kept"))
    new.serve(node)
    assert (work(new, "kept"), stored("kept")) == ([], ["latest", "read_uncommitted"])
    assert (work(new, "new"), stored("new")) == (["existing"], ["earliest", "read_committed"])
    new.run("echo added | minikafka produce added")
    worker = """
        with ShareConsumer(BOOTSTRAP, "added", group="old") as worker:
            print(next(iter(worker)).value.decode())
    """
    assert (printed(new.python(worker)), stored("old")) == (["added"], stored("new"))


@tries("A `Consumer`, `Service`, `consume` or")
def test_isolation_level(row, old, new, node, tmp_path: Path) -> None:
    (tmp_path / "test_fixture.py").write_text(
        "def test_it(kafka, kafka_consumer, kafka_topic):\n"
        "    from minikafka_client.blocking import Producer\n"
        "    with Producer(kafka.bootstrap, transactional_id='t') as producer:\n"
        "        for value, end in (b'aborted', 'abort'), (b'committed', 'commit'):\n"
        "            producer.begin_transaction()\n"
        "            producer.send(kafka_topic, value)\n"
        "            getattr(producer, f'{end}_transaction')()\n"
        "    print('first:', next(iter(kafka_consumer)).value.decode())\n"
    )
    service = """
        import asyncio

        async def handle(record):
            print(record.value.decode(), flush=True)
            os._exit(0)

        asyncio.run(Service(handle, BOOTSTRAP, "orders", group=str(os.getpid())).run())
    """
    reader, command = export("start='earliest'"), "minikafka consume orders -e"
    old.serve(node, FREQUENT_CHECKS)
    with Producer(node.bootstrap, transactional_id="shop") as producer:
        producer.begin_transaction()
        producer.send("orders", b"aborted")
        producer.abort_transaction()
        with producer.transaction():
            producer.send("orders", b"committed")
        for release, seen in ((old, ["aborted", "committed"]), (new, ["committed"])):
            assert printed(release.python(reader)) == printed(release.run(command)) == seen
            assert printed(release.python(service)) == seen[:1]
            assert f"first: {seen[0]}" in release.run("pytest -s test_fixture.py")

        producer.begin_transaction()
        producer.send("orders", b"open")
        everything = ["aborted", "committed", "open"]
        assert printed(old.python(reader)) == everything
        output = new.python(export("api_timeout_ms=5000"), status=1)
        assert (row.is_seen_in(output), "Timeout: " in output) == (True, True)
        assert row.is_seen_in(new.run(f"{command} -X default.api.timeout.ms=5000", status=1))
        old_view = row.advises('isolation_level="read_uncommitted"')
        assert printed(new.python(export(old_view))) == everything
        flag = row.advises("--isolation read_uncommitted")
        assert printed(new.run(f"{command} {flag}")) == everything
        with_timeout = """
            with Consumer(BOOTSTRAP, "orders", start="earliest") as consumer:
                print(next(consumer).value.decode(), list(consumer.records(timeout_ms=500)))
        """
        assert new.python(with_timeout) == "committed []"
        producer.abort_transaction()


@tries("A `Consumer` without a group and without `start`, if it has an `until`")
def test_start_of_a_read_to_the_end(row, old, new, node) -> None:
    old.serve(node)
    old.run("echo existing | minikafka produce orders")
    assert printed(old.python(export(""))) == []
    assert printed(new.python(export(""))) == ["existing"]
    assert printed(new.python(export(row.advises('start="latest"')))) == []


@tries("A producer that ignores failed")
def test_lost_records(row, old, new, node) -> None:
    def sending(statement: str, options: str = "") -> str:
        return f"""
            with Producer(BOOTSTRAP, {options}) as producer:
                too_large = bytes(2000)
                {statement}
        """

    old.serve(node)
    old.run("minikafka topics create small -c max.message.bytes=1000")
    posting = "producer.post('small', too_large)"
    for program in (
        sending(f"{posting}; producer.flush()"),
        sending(posting),
        sending("producer.submit('small', too_large)"),
        sending(posting, "on_failure=lambda *_: 1 / 0"),
    ):
        old.python(program)
        assert "RecordsLost: " in new.python(program, status=1)
    hook = f"{row.advises('on_failure')}=lambda *_: print('reported')"
    assert "reported" in new.python(sending(f"{posting}; producer.flush()", hook))
    examining = "print(producer.submit('small', too_large).exception())"
    assert "MESSAGE_TOO_LARGE" in new.python(sending(examining))


@tries("A producer whose host kills it")
def test_closing_during_an_upload(row, old, new, node) -> None:
    def finishes(release, ending: str, options: str = "") -> bool:
        """Upload records that need at least ten seconds, and return whether all have arrived."""
        release.python(f"""
            from contextlib import suppress

            producer = Producer(BOOTSTRAP, batch_bytes=1100, {options})
            for _ in range(199):
                producer.submit("orders", bytes(1000))
            producer.submit("orders", b"last of %d".ljust(1000) % os.getpid())
            print(os.getpid(), file=open("pid", "w"), end="", flush=True)
            with suppress(ClientError):
                {ending}
        """)
        return (
            release.run('minikafka consume orders -e | grep -ac "last of $(cat pid) " || :') == "1"
        )

    slow_disk(node, 0.25)
    new.serve(node)
    for ending in ("producer.close()", "pass"):
        assert not finishes(old, ending)
        assert finishes(new, ending)
        assert not finishes(new, ending, f"{row.advises('close_timeout_ms')}=1000")


@tries("A thread that sends through the producer")
def test_thread_that_sends_for_a_block(row, old, new, node) -> None:
    def sending(through: str, value: str) -> str:
        return f"""
            from concurrent.futures import ThreadPoolExecutor
            with Producer(BOOTSTRAP, transactional_id="t") as producer:
                with producer.transaction() as handle, ThreadPoolExecutor() as pool:
                    handle.send("orders", b"{value}")
                    sent = pool.submit({through}.send, "orders", b"{value}-thread")
                    print(repr(sent.exception()))
        """

    old.serve(node, FREQUENT_CHECKS)
    old.python(sending("producer", "old"))
    refused = new.python(sending("producer", "refused"), status=1)
    assert "TransactionStateError(" in refused
    assert "TransactionAborted: " in refused
    new.python(sending("handle", "new"))
    stored = printed(new.run("minikafka consume orders -e"))
    assert stored == ["old", "old-thread", "new", "new-thread"]


@tries("A thread that uses its own")
def test_block_in_several_contexts(row, old, new, node) -> None:
    def sending(through: str, value: str) -> str:
        return f"""
            import asyncio
            from concurrent.futures import ThreadPoolExecutor

            async def main(producer):
                asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
                block = producer.transaction()
                handle = await asyncio.to_thread(block.__enter__)
                await asyncio.to_thread({through}.send, "orders", b"{value}")
                await asyncio.to_thread(block.__exit__, None, None, None)

            with Producer(BOOTSTRAP, transactional_id="t") as producer:
                asyncio.run(main(producer))
        """

    old.serve(node, FREQUENT_CHECKS)
    old.python(sending("producer", "old"))
    assert "TransactionStateError: " in new.python(sending("producer", "refused"), status=1)
    new.python(sending("handle", "new"))
    assert printed(new.run("minikafka consume orders -e")) == ["old", "new"]


@tries("A share worker without")
def test_worker_that_may_only_read(row, old, new, node) -> None:
    allow = "minikafka acls add --allow-principal User:ANONYMOUS --group workers --operation"
    worker = """
        with ShareConsumer(BOOTSTRAP, "jobs", group="workers") as worker:
            print(next(iter(worker)).value.decode())
    """

    def warns(release) -> bool:
        release.run("echo job | minikafka produce jobs")
        output = release.python(worker)
        assert printed(output) == ["job"]
        return row.is_seen_in(output)

    authorizer = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    old.serve(node, FREQUENT_CHECKS | authorizer)
    configs = "--set share.auto.offset.reset=earliest --set share.isolation.level=read_committed"
    old.run(f"minikafka configs alter group workers {configs}; {allow} Read")
    assert not warns(old)
    new.serve(node)
    assert warns(new)
    new.run(f"{allow} DescribeConfigs")
    assert not warns(new)


@tries("A `ShareService` without")
def test_required_dead_letter_topic(row, old, new, node) -> None:
    def worker(group: str, options: str = "") -> str:
        return f"""
            import asyncio

            async def handle(job):
                raise ValueError("this is not a video")

            options = dict(group="{group}", start="earliest", retry=Retry(1), {options})
            asyncio.run(ShareService(handle, BOOTSTRAP, "jobs", **options).run())
        """

    def finish_the_job(release, group: str, options: str = "") -> None:
        running = release.start_python(worker(group, options))
        with Admin(node.bootstrap) as admin:
            wait_until(
                lambda: [e.lag for e in admin.list_share_group_offsets(group).values()] == [0]
            )
        running.stop()

    old.serve(node, FREQUENT_CHECKS)
    old.run("echo noise | minikafka produce jobs; minikafka topics create dead")
    finish_the_job(old, "old")
    assert row.is_seen_in(new.python(worker("new"), status=1))
    finish_the_job(new, "dropping", f"dead_letter_topic={row.advises('None')}")
    finish_the_job(new, "keeping", "dead_letter_topic='dead'")
    assert new.run("minikafka consume dead -e") == "noise"


@tries("An `AvroSerializer` that gets")
def test_values_that_avro_cannot_hold(row, old, new, node, tmp_path: Path) -> None:
    def sending(changes: str, options: str = "") -> str:
        return f"""
            from datetime import date, datetime
            from minikafka_client.schema_registry import SchemaRegistry
            from minikafka_client.schema_registry.avro import AvroSerializer

            day = {{"name": "day", "type": {{"type": "int", "logicalType": "date"}}}}
            fields = [day, {{"name": "price", "type": "float"}}]
            schema = {{"type": "record", "name": "Order", "fields": fields}}
            serializer = AvroSerializer(SchemaRegistry("{registry.url}"), schema, {options})
            with Producer(BOOTSTRAP, value_serializer=serializer) as producer:
                producer.send("orders", dict(day=date(2027, 1, 1), price=1) | dict({changes}))
        """

    old.serve(node)
    with RunningRegistry(node.bootstrap, tmp_path / "registry.log") as registry:
        for changes in ("note='gift'", "day=datetime(2027, 1, 1, 12)", "price=2**24 + 1"):
            old.python(sending(changes))
            error = new.python(sending(changes), status=1).splitlines()[-1]
            assert ("SerializationError" in error, changes.split("=")[0] in error) == (True, True)
        narrowing = "lambda order: {key: order[key] for key in ('day', 'price')}"
        new.python(sending("note='gift'", f"{row.advises('to_dict')}={narrowing}"))
        new.python(sending("day=datetime(2027, 1, 1, 12).date(), price=float(2**24 + 1)"))


@tries("A `Service` whose input has transactions")
def test_health_during_an_open_transaction(row, old, new, node) -> None:
    def watching(stuck_after_ms: int, until: str) -> str:
        """Print the service's health once the expression `until` is true."""
        return f"""
            import asyncio

            async def handle(record): ...

            async def main():
                service = Service(
                    handle, BOOTSTRAP, "orders", group=str(os.getpid()),
                    stuck_after_ms={stuck_after_ms},
                )
                running = asyncio.create_task(service.run())
                while not service.health().assignment:
                    await asyncio.sleep(0.1)
                await asyncio.sleep(5)
                while not ({until}):
                    await asyncio.sleep(0.1)
                print(service.health(), flush=True)
                os._exit(0)

            asyncio.run(main())
        """

    old.serve(node, FREQUENT_CHECKS)
    patient = {"transactional_id": "slow", "transaction_timeout_ms": 600_000}
    with Producer(node.bootstrap, **patient) as producer, producer.transaction():
        producer.send("orders", b"open")
        assert "healthy=True" in old.python(watching(2000, "service.health().healthy"))
        output = new.python(watching(2000, "'transaction' in str(service.health().problem)"))
        assert ("healthy=False" in output, row.is_seen_in(output)) == (True, True)
        assert "healthy=True" in new.python(watching(700_000, "service.health().healthy"))


@tries("A `Consumer` without a group and without `start`, if its position")
def test_position_outside_the_log(row, old, new, node) -> None:
    def tail(options: str = "") -> str:
        return f"""
            with Consumer(BOOTSTRAP, {options}) as consumer, Producer(BOOTSTRAP) as producer:
                consumer.assign([partition := TopicPartition("orders", 0)])
                consumer.seek(partition, 1_000_000)
                while not (records := list(consumer.records(timeout_ms=200))):
                    producer.send("orders", b"later")
                print(records[0].value.decode())
        """

    old.serve(node)
    old.run("echo existing | minikafka produce orders")
    assert printed(old.python(tail())) == ["later"]
    output = new.python(tail())
    assert (printed(output), row.is_seen_in(output)) == (["existing"], True)
    assert printed(new.python(tail(row.advises('on_out_of_range="latest"')))) == ["later"]
