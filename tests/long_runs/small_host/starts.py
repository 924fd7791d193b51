"""Compares the peak memory of a start with the memory that the node had before it was killed.

The log cleaner is off. It has its own budget, and its timer would decide which side it adds to.
"""

from collections.abc import Iterator

from harness.protocol.peer import Peer

from long_runs.small_host import states
from long_runs.small_host.node import running, say
from minikafka.protocol.messages import incremental_alter_configs as configs
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
)

MAX_RATIO = 1.25
_GROUP_RESOURCE = 32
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


def _compare(
    name: str, add: states.Action, check: states.Action, count: int, partition_count: int
) -> Iterator[str]:
    with running(coordinator_partitions=partition_count, has_cleaner=False) as node:
        with node.connect() as peer:
            peer.create_topic(states.TOPIC, states.PARTITIONS)
            add(peer, range(count))
        running_mib = node.own_mib
        node.restart_after_kill()
        with node.connect() as peer:
            check(peer, range(count))
        ratio = node.peak_mib / running_mib
    say(f"{name}: {running_mib:.0f} MiB while running, and {ratio:.2f} times that to start")
    if ratio > MAX_RATIO:
        yield f"A start with {name} needs too much memory."
