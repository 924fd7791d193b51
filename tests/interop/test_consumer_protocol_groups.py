"""Tests KIP-848 groups with each client that supports them: three members, twelve partitions.

Members commit what they have read before each disruption, so no record may be read twice.
"""

from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.third_party.members import LIBRARIES, Member, wait_for_balanced_assignment

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

CLIENTS = ("confluent-kafka", "franz-go", "java")
PARTITIONS = 12
LINES = 120
SHORT_SESSION_MS = 6_000
LONG_SESSION_MS = 300_000  # This exceeds every wait here, so this session never expires.
SETTINGS = {
    "group.consumer.heartbeat.interval.ms": "200",
    "group.consumer.min.heartbeat.interval.ms": "200",
    "group.consumer.min.session.timeout.ms": str(SHORT_SESSION_MS),
    "group.consumer.session.timeout.ms": str(LONG_SESSION_MS),
    "group.consumer.max.session.timeout.ms": str(LONG_SESSION_MS),
}
GROUP_RESOURCE = 32
LEFT_TO_RETURN = -2


class Scenario(ExitStack):
    """The scenario for one client, whose name is also the name of the group and the topic."""

    def __init__(self, broker: RunningBroker, name: str) -> None:
        super().__init__()
        self.broker, self.name = broker, name
        self.client = next(each for each in LIBRARIES if each.name == name)
        self.peer = self.enter_context(Peer(broker.host, broker.port, 60))
        self.peer.create_topic(name, PARTITIONS)
        self.lines: list[str] = []
        self.started: list[Member] = []

    def run_scenario(self) -> None:
        static, dies = self.start("static", instance="static"), self.start("dies")
        self.settle([static, dies])

        before = static.owned, dies.owned
        leaves = self.start("leaves")
        self.settle([static, dies, leaves])
        assert static.owned < before[0], "only what the new member gets has moved"
        assert dies.owned < before[1]

        static = self.restart(static, others=[dies, leaves])

        self.shorten_sessions()
        leaves.leave()
        assert len(self.describe().members) == 2
        self.settle([static, dies])

        dies.kill()
        self.settle([static])

    def restart(self, static: Member, others: list[Member]) -> Member:
        """Restart a static member. It must get its partitions back without a rebalance."""
        owned, kept = static.owned, [member.changes_count for member in others]
        epoch = self.describe().group_epoch
        static.leave()
        if self.name == "franz-go":
            self.leave_for(self.static_member())
        assert self.static_member().member_epoch == LEFT_TO_RETURN
        back = self.start(static.client_id, static.instance)
        self.settle([back, *others])
        assert back.owned == owned
        assert [member.changes_count for member in others] == kept
        assert self.describe().group_epoch == epoch
        return back

    def static_member(self) -> Any:
        return next(each for each in self.describe().members if each.instance_id)

    def leave_for(self, member: Any) -> None:
        """Leave on behalf of franz-go 1.22, which omits its instance id. Kafka rejects that too."""
        request = ConsumerGroupHeartbeatRequest(
            group_id=self.name,
            member_id=member.member_id,
            instance_id=member.instance_id,
            member_epoch=LEFT_TO_RETURN,
        )
        assert self.peer.call(request, 1).error_code == ErrorCode.NONE

    def start(self, client_id: str, instance: str | None = None) -> Member:
        where = self.broker.bootstrap, self.name, self.name
        member = Member(
            self.client, *where, client_id, LONG_SESSION_MS, instance, protocol="consumer"
        )
        self.started.append(self.enter_context(member))
        return member

    def settle(self, members: Sequence[Member]) -> None:
        """Wait for a balanced, stable group. Then check that new records are read once and
        committed.
        """
        wait_for_balanced_assignment(members, PARTITIONS)
        members[0].wait_until(lambda: self.describe().group_state == "Stable")
        assigned = {
            each.client_id: set(each.assignment.topic_partitions[0].partitions)
            for each in self.describe().members
        }
        assert assigned == {member.client_id: member.owned for member in members}

        new = [f"line-{len(self.lines) + number}" for number in range(LINES)]
        self.lines += new
        records = [Keyed(line.encode(), line.encode()) for line in new]
        ConfluentKafka().produce(self.broker.bootstrap, self.name, records)
        members[0].wait_until(lambda: set(self.read()) == set(self.lines))
        assert len(self.read()) == len(self.lines)
        for member in members:
            assert member.commit(), member.diagnostics()

    def read(self) -> list[str]:
        return [record.value for member in self.started for record in member.read]

    def describe(self) -> Any:
        (group,) = self.peer.call(ConsumerGroupDescribeRequest(group_ids=[self.name]), 1).groups
        assert group.error_code == ErrorCode.NONE, group
        return group

    def shorten_sessions(self) -> None:
        config = AlterableConfig(name="consumer.session.timeout.ms", value=str(SHORT_SESSION_MS))
        group = AlterConfigsResource(
            resource_type=GROUP_RESOURCE, resource_name=self.name, configs=[config]
        )
        (answer,) = self.peer.call(IncrementalAlterConfigsRequest(resources=[group]), 1).responses
        assert answer.error_code == ErrorCode.NONE, answer


@pytest.mark.parametrize("name", CLIENTS)
def test_members_join_return_leave_and_die(name: str, tmp_path: Path) -> None:
    with RunningBroker(tmp_path, SETTINGS) as broker, Scenario(broker, name) as scenario:
        scenario.run_scenario()
