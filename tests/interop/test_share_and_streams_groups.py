"""Tests share groups and streams groups with the clients and tools that support them."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import ask_admin
from harness.third_party import contents, queue_workers, word_count
from harness.third_party.java import tool
from harness.third_party.queue_workers import LIBRARIES, QueueWorker
from harness.third_party.word_count import WordCount


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    settings = queue_workers.QUICK_GROUPS | word_count.QUICK_GROUPS
    with RunningBroker(tmp_path_factory.mktemp("broker"), settings) as running:
        yield running
        running.assert_alive()


def create(broker: RunningBroker, topic: str, partitions: int = 1) -> None:
    with broker.connect() as wire:
        wire.create_topic(topic, partitions)


def put(broker: RunningBroker, topic: str, numbers: range, partition: int = 0) -> list[str]:
    jobs = [f"job-{number}" for number in numbers]
    written = [contents.Written(None, job.encode()) for job in jobs]
    contents.produce(broker.bootstrap, topic, written, partition=partition)
    return jobs


def tool_output(broker: RunningBroker, name: str, *arguments: str) -> list[list[str]]:
    """Run a tool, and return the words of each line of its output."""
    printed = tool(name, "--bootstrap-server", broker.bootstrap, *arguments)
    return [line.split() for line in printed.splitlines() if line.strip()]


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_worker_accepts_releases_and_rejects(broker: RunningBroker, library: str) -> None:
    name = f"alone-{library}"
    create(broker, name, 2)
    queue_workers.begin_at_earliest(broker.bootstrap, name)
    jobs = put(broker, name, range(40)) + put(broker, name, range(40, 80), partition=1)
    with QueueWorker(library, broker.bootstrap, name, name) as worker:
        worker.wait_until(lambda: len(worker.answered) == len(jobs))
        worker.finish()
    queue_workers.assert_exact_deliveries([worker], jobs)
    assert queue_workers.backlog(broker.bootstrap, name) == 0
    group = ask_admin(broker.bootstrap, lambda admin: admin.describe_share_group(name))
    assert group.state == "Empty"


def test_workers_of_every_client_share_one_partition(broker: RunningBroker) -> None:
    name = "together"
    create(broker, name)
    queue_workers.begin_at_earliest(broker.bootstrap, name)
    jobs: list[str] = []
    with ExitStack() as stack:
        workers = [
            stack.enter_context(QueueWorker(library, broker.bootstrap, name, name))
            for library in LIBRARIES
        ]

        def all_have_worked() -> bool:
            jobs.extend(put(broker, name, range(len(jobs), len(jobs) + 5)))
            return all(worker.answered for worker in workers)

        workers[0].wait_until(all_have_worked)
        workers[0].wait_until(lambda: sum(len(each.answered) for each in workers) >= len(jobs))
        queue_workers.assert_exact_deliveries(workers, jobs)

        describe = ("kafka-share-groups", "--describe", "--group", name)
        _, *members = tool_output(broker, *describe, "--members")
        assert sorted(row[3] for row in members) == sorted(LIBRARIES)
        assert {row[-1] for row in members} == {f"{name}:0"}
        assert tool_output(broker, *describe, "--state")[-1][-2:] == ["Stable", "4"]
        assert [name, "Share", "share"] in tool_output(broker, "kafka-groups", "--list", "--share")


def test_the_tools_read_move_and_delete_a_queue(broker: RunningBroker) -> None:
    name = "by-tools"
    create(broker, name)
    jobs = put(broker, name, range(6))

    def groups(*arguments: str) -> list[list[str]]:
        return tool_output(broker, "kafka-share-groups", "--group", name, *arguments)

    def consume(*arguments: str) -> list[list[str]]:
        arguments += ("--group", name, "--topic", name, "--max-messages", "6")
        arguments += ("--formatter-property", "print.delivery=true")
        return tool_output(broker, "kafka-console-share-consumer", *arguments)

    reset = ("--reset-offsets", "--topic", name, "--execute")
    assert groups(*reset, "--to-earliest")[-1] == [name, name, "0", "0"]
    assert groups("--describe")[-1][-1] == "6"
    assert consume() == [["Delivery:1", job] for job in jobs]
    assert groups("--describe")[-1][-1] == "0"
    groups(*reset, "--to-datetime", "2020-01-01T00:00:00.000")
    assert groups("--describe")[-1][-2:] == ["0", "6"]
    assert groups(*reset, "--to-latest")[-1] == [name, name, "0", "6"]
    assert [name] in tool_output(broker, "kafka-share-groups", "--list")
    assert groups("--delete-offsets", "--topic", name)[-1] == [name, "Successful"]
    assert queue_workers.backlog(broker.bootstrap, name) is None
    groups("--delete")
    assert [name] not in tool_output(broker, "kafka-share-groups", "--list")


def test_an_application_counts_in_a_streams_group(broker: RunningBroker, tmp_path: Path) -> None:
    name = "counter"
    create(broker, name, 2)
    create(broker, f"{name}-output")

    def groups(*arguments: str) -> list[list[str]]:
        return tool_output(broker, "kafka-streams-groups", "--group", name, *arguments)

    with WordCount(broker.bootstrap, name, tmp_path) as application:
        application.count(["to be or", "not to be"], partition=0)
        application.wait_for_even_shares()
        application.count(["to do"], partition=1)
        assert groups("--describe", "--state")[-1][-2:] == ["Stable", "2"]
        assert sum("ACTIVE:" in row for row in groups("--describe", "--members")) == 2
        assert [name, "Streams", "streams"] in tool_output(
            broker, "kafka-groups", "--list", "--streams"
        )
        application.wait_until(lambda: [name, name, "1", "0"] in groups("--describe"))
        application.finish()

    assert contents.committed_offset(broker.bootstrap, name, name) == 2
    groups("--reset-offsets", "--input-topic", name, "--to-earliest", "--execute")
    assert contents.committed_offset(broker.bootstrap, name, name) == 0
    groups("--delete-offsets", "--input-topic", name)
    assert contents.committed_offset(broker.bootstrap, name, name) < 0
    assert [name] in tool_output(broker, "kafka-streams-groups", "--list")
    internal = {f"{name}-counts-changelog", f"{name}-counts-repartition"}
    assert internal <= {topic for (topic,) in tool_output(broker, "kafka-topics", "--list")}
    groups("--delete", "--delete-all-internal-topics")
    assert [name] not in tool_output(broker, "kafka-streams-groups", "--list")
    assert not internal & {topic for (topic,) in tool_output(broker, "kafka-topics", "--list")}
