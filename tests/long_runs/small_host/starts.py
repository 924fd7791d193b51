"""Compares the peak memory of a start with the memory that the node had before it was killed.

The log cleaner needs memory of its own, so it runs either on both sides of a comparison or on none.
"""

from collections.abc import Iterator

from harness.protocol.peer import Peer
from harness.waiting import wait_until

from long_runs.small_host import states
from long_runs.small_host.node import COORDINATOR_PARTITIONS, PATIENCE_S, Node, running, say
from minikafka.protocol.messages import incremental_alter_configs as configs
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
)

MAX_RATIO = 1.25
_BROKER_RESOURCE = 4
_GROUP_RESOURCE = 32
_BACKOFF = "log.cleaner.backoff.ms"
_CHANGED_SETTING = "consumer.session.timeout.ms"


def _change_metadata(peer: Peer, numbers: range) -> None:
    """Change a setting of the same 500 groups again and again, which only makes the log longer."""

    def request(number: int) -> configs.IncrementalAlterConfigsRequest:
        change = configs.AlterableConfig(name=_CHANGED_SETTING, value=str(45_000 + number))
        resources = [
            configs.AlterConfigsResource(
                resource_type=_GROUP_RESOURCE, resource_name=f"group-{index}", configs=[change]
            )
            for index in range(500)
        ]
        return configs.IncrementalAlterConfigsRequest(resources=resources)

    states.send_all(peer, map(request, numbers), 1)


def _check_metadata(peer: Peer, numbers: range) -> None:
    resource = DescribeConfigsResource(
        resource_type=_GROUP_RESOURCE,
        resource_name="group-0",
        configuration_keys=[_CHANGED_SETTING],
    )
    response = peer.call(DescribeConfigsRequest(resources=[resource]), 4)
    assert int(response.results[0].configs[0].value) == 45_000 + numbers[-1]


_COORDINATORS: dict[str, tuple[states.Action, states.Action, int]] = {
    "200,000 offsets": (states.commit_offsets, states.check_offsets, 2000),
    "50,000 transactional ids": (
        states.add_transactional_ids,
        states.check_transactional_ids,
        50_000,
    ),
    "50,000 share partitions": (states.add_share_partitions, states.check_share_partitions, 500),
}


def run() -> Iterator[str]:
    """Yield the starts that need too much memory."""
    for name, case in _COORDINATORS.items():
        yield from _compare(f"{name} in 50 partitions", *case, 50)
        yield from _compare(f"{name} in one partition", *case, 1)
    yield from _compare("200,000 changes of metadata", _change_metadata, _check_metadata, 400, 1)
    yield from _compare_with_cleaner()


def _settings(partition_count: int, *, is_cleaning: bool = False) -> dict[str, str]:
    backoff = {_BACKOFF: "100" if is_cleaning else "86400000"}
    return dict.fromkeys(COORDINATOR_PARTITIONS, str(partition_count)) | backoff


def _compare(
    name: str, add: states.Action, check: states.Action, count: int, partition_count: int
) -> Iterator[str]:
    with running(settings=_settings(partition_count)) as node:
        with node.connect() as peer:
            peer.create_topic(states.TOPIC, states.PARTITIONS)
            add(peer, range(count))
        running_mib = node.own_mib
        node.restart_after_kill()
        with node.connect() as peer:
            check(peer, range(count))
        yield from _judge(name, running_mib, node.peak_mib)


def _compare_with_cleaner() -> Iterator[str]:
    """Compact the same offsets in a running node, and in one that is loading them."""
    groups, peaks_mib = range(2000), []
    for is_starting in (False, True):
        with running(settings=_settings(1)) as node:
            with node.connect() as peer:
                peer.create_topic(states.TOPIC, states.PARTITIONS)
                states.commit_offsets(peer, groups)
            if is_starting:
                node.configure(_settings(1, is_cleaning=True))
                node.restart_after_kill()
            _compact_offsets(node)
            with node.connect() as peer:
                states.check_offsets(peer, groups)
            peaks_mib.append(node.peak_mib)
    yield from _judge("200,000 offsets that are being compacted", *peaks_mib)


def _compact_offsets(node: Node) -> None:
    change = configs.AlterableConfig(name=_BACKOFF, value="100")
    resource = configs.AlterConfigsResource(resource_type=_BROKER_RESOURCE, configs=[change])
    with node.connect() as peer:
        states.send_all(peer, [configs.IncrementalAlterConfigsRequest(resources=[resource])], 1)
    wait_until(
        lambda: "__consumer_offsets-0: compacted" in node.output_tail(),
        what="the compaction of the offsets",
        timeout_s=PATIENCE_S,
        interval_s=0.5,
    )


def _judge(name: str, running_mib: float, starting_mib: float) -> Iterator[str]:
    ratio = starting_mib / running_mib
    say(f"{name}: {running_mib:.0f} MiB while running, and {ratio:.2f} times that to start")
    if ratio > MAX_RATIO:
        yield f"A start with {name} needs too much memory."
