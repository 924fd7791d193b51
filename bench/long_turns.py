"""Measure how long large requests and periodic tasks block the broker's event loop.

Each figure is the longest event loop iteration in CPU time, so other load on the machine has little
effect. The exit status is 1 if an iteration takes more than 100 ms. Operations that change all
partitions of a large topic are exempt from that limit, because the broker applies them in a single
step (docs/design/requests.md#time-slices). The benchmark stores all its groups in one partition of
`__consumer_offsets`.
"""

import argparse
import asyncio
import os
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.brokers.broker import PROJECT, free_port
from harness.protocol.peer import NOW_MS, Peer, Topic, batch_of, fetch_request, framed

from bench.command_line import run_main, suite_parser
from bench.storage.traffic import produce_when_ready
from minikafka.protocol.messages import (
    consumer_group_describe,
    create_topics,
    delete_groups,
    delete_topics,
    describe_configs,
    describe_groups,
    describe_log_dirs,
    describe_topic_partitions,
    find_coordinator,
    incremental_alter_configs,
    init_producer_id,
    list_groups,
    list_offsets,
    list_transactions,
    metadata,
    offset_commit,
    offset_fetch,
    share_group_describe,
)
from minikafka.protocol.types import Message
from minikafka.runtime.interpreter import python_command, python_environment
from minikafka.runtime.parent import parent_to_follow
from minikafka.server.node.banner import Addresses
from minikafka.server.node.process import run_broker
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.presets import ALONE, DEV
from minikafka.server.settings.safeguards import BROKER_FLUSH_COUNT

BOUND_MS = 100
PERIOD_S = 8
_TOPIC = 2
_CLUSTER_ID = "bG9uZy10dXJucy1iZW5jaA"


def serve(directory: str, given: dict[str, str]) -> int:
    """Run a broker that reports the duration of its longest event loop iteration.

    The broker first prints its port. For each line on stdin, it then prints the longest iteration
    since the previous line, in milliseconds.
    """
    longest_s = 0.0

    def measure(last_s: float) -> None:
        nonlocal longest_s
        now_s = time.thread_time()
        longest_s = max(longest_s, now_s - last_s)
        asyncio.get_running_loop().call_later(0.001, measure, now_s)

    def print_longest() -> None:
        nonlocal longest_s
        if not os.read(0, 1):  # End of file means that the benchmark process was killed.
            asyncio.get_running_loop().remove_reader(0)
            return
        print(longest_s * 1000, flush=True)
        longest_s = 0.0

    def announce(clients: Addresses, *others: object) -> str:
        asyncio.get_running_loop().add_reader(0, print_longest)
        measure(time.thread_time())
        return str(clients[0][2])

    periodic = (
        "log.initial.task.delay.ms",
        "metadata.log.max.snapshot.interval.ms",
        "log.retention.check.interval.ms",
        "log.flush.offset.checkpoint.interval.ms",
        "log.flush.start.offset.checkpoint.interval.ms",
        "offsets.retention.check.interval.ms",
        "producer.id.expiration.check.interval.ms",
        "transaction.remove.expired.transaction.cleanup.interval.ms",
    )
    own = {"listeners": "PLAINTEXT://127.0.0.1:0", "log.dirs": directory, "log.retention.ms": "-1"}
    values = {**ALONE, **DEV, **own, **dict.fromkeys(periodic, str(PERIOD_S * 1000))}
    settings = BrokerSettings.parse(values | given)
    parent = parent_to_follow(True, is_temporary=True, has_any_port=False)
    return run_broker(settings, cluster_id=_CLUSTER_ID, announce=announce, parent=parent)


class MonitoredBroker:
    """A broker process that reports how long its event loop iterations take, and a client that is
    connected to it.

    `worst_ms` is the duration of the longest iteration measured so far.
    """

    def __init__(self, process: subprocess.Popen[str], peer: Peer) -> None:
        self.process = process
        self.peer = peer
        self.worst_ms = 0.0

    def _longest_iteration_ms(self) -> float:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self.peer.broker_ids()  # A round trip ensures that the previous iteration has finished.
        print(file=self.process.stdin, flush=True)
        return float(self.process.stdout.readline())

    def during(self, title: str, action: Callable[[], object]) -> None:
        """Call `action` and print the broker's longest event loop iteration during that call."""
        self._longest_iteration_ms()
        action()
        longest_ms = self._longest_iteration_ms()
        self.worst_ms = max(self.worst_ms, longest_ms)
        print(f"{longest_ms:7.1f} ms  {title}", flush=True)

    def request(self, title: str, request: Message, version: int) -> None:
        """Send a request, and print the longest event loop iteration while the broker handles it.

        The response is not decoded.
        """
        frame = framed(request, version)
        self.during(title, lambda: self.peer.ask(frame))


@contextmanager
def running(directory: str, *settings: str) -> Iterator[MonitoredBroker]:
    """Run a broker on `directory`, and shut it down gracefully when the block exits.

    Each of `settings` has the form KEY=VALUE.
    """
    command = python_command("-m", "bench.long_turns", "--serve", directory, *settings)
    with subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=python_environment(PROJECT),
    ) as process:
        try:
            assert process.stdout is not None
            with Peer("127.0.0.1", int(process.stdout.readline()), 600) as peer:
                yield MonitoredBroker(process, peer)
        finally:
            process.terminate()
            process.wait()


def _pipelined(peer: Peer, requests: Iterable[Message], version: int) -> None:
    waiting = 0
    for request in requests:
        peer.send(request, version)
        waiting += 1
        if waiting > 50:
            peer.receive()
            waiting -= 1
    for _ in range(waiting):
        peer.receive()


def _create(
    peer: Peer, names: Iterable[str], partitions: int, *configs: tuple[str, str], replicas: int = 1
) -> None:
    given = [create_topics.CreatableTopicConfig(name=key, value=value) for key, value in configs]
    topics = [
        create_topics.CreatableTopic(
            name=name, num_partitions=partitions, replication_factor=replicas, configs=given
        )
        for name in names
    ]
    response = peer.call(create_topics.CreateTopicsRequest(topics=topics, timeout_ms=600_000), 7)
    if refused := [topic for topic in response.topics if topic.error_code]:
        raise SystemExit(f"the broker refused to create a topic: {refused[0]}")


def _list_offsets_request(topics: Iterable[str], timestamp: int) -> Message:
    wanted = [list_offsets.ListOffsetsPartition(partition_index=0, timestamp=timestamp)]
    options = [list_offsets.ListOffsetsTopic(name=name, partitions=wanted) for name in topics]
    return list_offsets.ListOffsetsRequest(replica_id=-1, topics=options)


def _delete_topic_request(name: str) -> Message:
    return delete_topics.DeleteTopicsRequest(topic_names=[name], timeout_ms=600_000)


def many_groups(directory: str, count: int) -> float:
    """Create `count` groups with one committed offset each, and `count` transactional ids. Send
    requests that cover all of them, and return the broker's longest event loop iteration in
    milliseconds.
    """
    ids = [f"console-consumer-{number}" for number in range(count)]
    offsets = [offset_commit.OffsetCommitRequestPartition(partition_index=0)]
    topics = [offset_commit.OffsetCommitRequestTopic(name="t", partitions=offsets)]
    # One connection's requests are flushed one by one, which would take most of the run's time.
    with running(directory, f"{BROKER_FLUSH_COUNT}={2**63 - 1}") as broker:
        peer = broker.peer
        _create(peer, ["t"], 1)
        for kind in (0, 1):
            lookup = find_coordinator.FindCoordinatorRequest(key="x", key_type=kind)
            while peer.call(lookup, 2).error_code:
                time.sleep(0.1)
        commits = (offset_commit.OffsetCommitRequest(group_id=g, topics=topics) for g in ids)
        broker.during("OffsetCommit for each group", lambda: _pipelined(peer, commits, 8))
        new_id = init_producer_id.InitProducerIdRequest
        _pipelined(peer, (new_id(transactional_id=t, transaction_timeout_ms=1000) for t in ids), 4)
        broker.request("ListGroups", list_groups.ListGroupsRequest(), 5)
        stable = list_groups.ListGroupsRequest(states_filter=["Stable"])
        broker.request("ListGroups with a filter that matches no group", stable, 5)
        broker.request("ListTransactions", list_transactions.ListTransactionsRequest(), 1)
        description = describe_groups.DescribeGroupsRequest(groups=ids)
        broker.request("DescribeGroups for all groups", description, 5)
        modern = consumer_group_describe.ConsumerGroupDescribeRequest(group_ids=ids)
        broker.request("ConsumerGroupDescribe for all groups", modern, 1)
        share = share_group_describe.ShareGroupDescribeRequest(group_ids=ids)
        broker.request("ShareGroupDescribe for all groups", share, 1)
        groups = [offset_fetch.OffsetFetchRequestGroup(group_id=g, topics=None) for g in ids]
        broker.request(
            "OffsetFetch for all groups", offset_fetch.OffsetFetchRequest(groups=groups), 8
        )
        broker.during("periodic expiration checks", lambda: time.sleep(2 * PERIOD_S))
        broker.request(
            "DeleteTopics for the topic that all groups consume", _delete_topic_request("t"), 5
        )
        broker.during("removing the deleted topic's offsets", lambda: time.sleep(PERIOD_S))
        _create(peer, ["t"], 1)
        again = (offset_commit.OffsetCommitRequest(group_id=g, topics=topics) for g in ids)
        _pipelined(peer, again, 8)
        deletion = delete_groups.DeleteGroupsRequest(groups_names=ids)
        broker.request("DeleteGroups for all groups", deletion, 2)
        return broker.worst_ms


def many_partitions(directory: str, count: int) -> float:
    """Create `count` topics with one partition each. Send requests that cover all of them, and
    return the broker's longest event loop iteration in milliseconds.
    """
    names = [f"topic-{number}" for number in range(count)]
    with running(directory) as broker:
        for at in range(0, count, 500):
            _create(broker.peer, names[at : at + 500], 1)
        produce_when_ready(Topic(broker.peer, names[-1]), 0, batch_of(b"x"))
        broker.request("Metadata", metadata.MetadataRequest(topics=None), 12)
        page = describe_topic_partitions.DescribeTopicPartitionsRequest()
        broker.request("DescribeTopicPartitions", page, 0)
        broker.request("DescribeLogDirs", describe_log_dirs.DescribeLogDirsRequest(topics=None), 4)
        resource = describe_configs.DescribeConfigsResource
        resources = [
            resource(resource_type=_TOPIC, resource_name=name, configuration_keys=None)
            for name in names
        ]
        configs = describe_configs.DescribeConfigsRequest(resources=resources)
        broker.request("DescribeConfigs for all topics", configs, 4)
        broker.request("ListOffsets for all topics", _list_offsets_request(names, 1), 7)
        _create(broker.peer, ["a-change"], 1)
        title = "periodic retention checks, checkpoints and a metadata snapshot"
        broker.during(title, lambda: time.sleep(2 * PERIOD_S))
        return broker.worst_ms


def bulk_partition_changes(directory: str, count: int) -> float:
    """Print the broker's longest event loop iteration while a topic with `count` partitions is
    created, loses one of its two brokers, and is deleted.

    The measured broker is also the controller. No time limit applies to these changes, so the
    function always returns 0.
    """
    port = free_port()
    voters = f"controller.quorum.voters=1@127.0.0.1:{port}", "controller.listener.names=CONTROLLER"
    listeners = f"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}"
    with running(f"{directory}/1", *voters, listeners) as broker:

        def wait_for_log_count(log_count: int) -> None:
            while len(list(Path(directory, "1").glob("t-*[0-9]/"))) != log_count:
                time.sleep(1)

        def create() -> None:
            _create(broker.peer, ["t"], count, replicas=2)
            wait_for_log_count(count)

        def kill_other_broker() -> None:
            other.process.kill()
            while len(broker.peer.broker_ids()) > 1:
                time.sleep(0.2)

        def delete() -> None:
            broker.peer.call(_delete_topic_request("t"), 5)
            wait_for_log_count(0)

        with running(f"{directory}/2", *voters, "node.id=2", "process.roles=broker") as other:
            broker.during("CreateTopics for a topic with that many partitions", create)
            broker.during("leader and ISR changes after the other broker dies", kill_other_broker)
        broker.during("DeleteTopics for that topic", delete)
        return 0.0


def many_segments(directory: str, count: int) -> float:
    """Create a partition with `count` log segments and restart the broker. Return the broker's
    longest event loop iteration, in milliseconds, while it searches and then deletes those
    segments.
    """
    first_ms = NOW_MS - 10**9
    with running(directory) as broker:
        _create(broker.peer, ["t"], 1, ("segment.ms", "1"))
        topic = Topic(broker.peer, "t")
        batches = (batch_of(b"x", timestamp=first_ms + 10 * number) for number in range(count))
        _pipelined(broker.peer, (topic.produce_request({0: each}) for each in batches), 12)
    with running(directory) as broker:
        broker.request(
            "ListOffsets by timestamp, after a restart", _list_offsets_request("t", NOW_MS), 7
        )
        broker.request("ListOffsets for the maximum timestamp", _list_offsets_request("t", -3), 7)
        fetch = fetch_request(topic.fetch_topic({0: 0}, 12), isolation_level=1)
        broker.request("Fetch with read_committed", fetch, 12)
        short = [incremental_alter_configs.AlterableConfig(name="retention.ms", value="1")]
        resource = incremental_alter_configs.AlterConfigsResource(
            resource_type=_TOPIC, resource_name="t", configs=short
        )
        broker.peer.call(
            incremental_alter_configs.IncrementalAlterConfigsRequest(resources=[resource]), 1
        )

        def wait_until_segments_deleted() -> None:
            while (
                broker.peer.call(_list_offsets_request("t", -2), 7).topics[0].partitions[0].offset
                < count
            ):
                time.sleep(0.2)

        broker.during("deleting all segments by retention", wait_until_segments_deleted)
        return broker.worst_ms


PARTS = {
    "groups": many_groups,
    "partitions": many_partitions,
    "segments": many_segments,
    "changed-partitions": bulk_partition_changes,
}


def scenario_names() -> list[str]:
    return list(PARTS)


def main(words: Sequence[str]) -> int:
    """Run the benchmark and return the exit status.

    A part of the benchmark is skipped if its size is set to 0 on the command line.
    """
    parser = suite_parser("bench.long_turns", __doc__, scenario_names())
    parser.add_argument("--groups", type=int, default=100_000, help="number of groups; 0 skips")
    parser.add_argument("--partitions", type=int, default=10_000, help="number of topics; 0 skips")
    parser.add_argument("--segments", type=int, default=10_000, help="number of segments; 0 skips")
    parser.add_argument(
        "--changed-partitions",
        type=int,
        default=9_999,
        help="number of partitions that change at once; 0 skips this part",
    )
    parser.add_argument("--serve", nargs="+", help=argparse.SUPPRESS)
    options = parser.parse_args(words)
    if options.serve:
        directory, *settings = options.serve
        return serve(directory, dict(each.split("=", 1) for each in settings))
    # This module is also the measured broker, whose garbage collector should have no extra work.
    from bench.running import measuring

    worst_ms = 0.0
    with measuring(options.directory) as scratch:
        for name in options.only or PARTS:
            if count := getattr(options, name.replace("-", "_")):
                print(f"{count:,} {name.replace('-', ' ')}", flush=True)
                with TemporaryDirectory(dir=scratch) as directory:
                    worst_ms = max(worst_ms, PARTS[name](directory, count))
    return int(worst_ms > BOUND_MS)


if __name__ == "__main__":
    run_main(main)
