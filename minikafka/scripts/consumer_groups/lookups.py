"""Fetches what `kafka-consumer-groups --describe` prints, for all selected groups together.

For 102 groups, `--state` thus takes 10 round trips instead of 328. Only failed lookups are repeated
one by one, so that an error names its group. Overlapping single calls instead would let their time
limits expire in the queue of a thin link.
"""

from collections.abc import Iterator, Sequence
from typing import Final, Self

from minikafka.operations import GroupLag, Survey, group_lags
from minikafka.operations.groups import GroupSnapshot, lags_of
from minikafka.operations.survey import Gap
from minikafka.operations.topics import partition_name
from minikafka.protocol.messages.consumer_group_describe import DescribedGroup
from minikafka.scripts.admin import ScriptAdmin
from minikafka_client import GroupDescription, Node, NotConnected, TopicPartition
from minikafka_client.admin.bulk import Groups, try_describe_groups

_TIMEOUT_S: Final = 30.0
_PARTITIONS_PER_LOOKUP: Final = 2000
"""The metadata of this many partitions arrives within `_TIMEOUT_S` even on a thin link."""


class GroupLookups:
    """Answers questions about single groups from requests that have covered all of them.

    Whatever those requests have missed is looked up for that group alone. An error therefore names
    its own group, and is raised only when the output has reached that group.
    """

    def __init__(self, admin: ScriptAdmin, known: Groups) -> None:
        self._admin = admin
        self._known = known
        self._lags: dict[str, tuple[list[GroupLag], list[Gap]]] = {}

    @classmethod
    async def fetch(cls, admin: ScriptAdmin, names: Sequence[str], *, with_offsets: bool) -> Self:
        return cls(admin, await try_describe_groups(admin, names, with_offsets=with_offsets))

    async def fetch_lags(self, groups: Sequence[GroupDescription]) -> None:
        """Look up the end offsets for those of the groups whose committed offsets are known."""
        for snapshots in self._batches(groups):
            survey = Survey(self._admin, _TIMEOUT_S)
            for lag in await lags_of(survey, snapshots, only_ends=True):
                own = [each.topic_partition for each in lag.partitions]
                subjects = {"offsets", *(each.topic for each in own), *map(partition_name, own)}
                gaps = [gap for gap in survey.gaps if gap.subject in subjects]
                if len(snapshots) == 1 or not any(map(_may_succeed_alone, gaps)):
                    self._lags[lag.group.group_id] = [lag], gaps

    def _batches(self, groups: Sequence[GroupDescription]) -> Iterator[list[GroupSnapshot]]:
        batch: list[GroupSnapshot] = []
        partitions: set[TopicPartition] = set()
        for group in groups:
            if (committed := self._known.offsets.get(group.group_id)) is None:
                continue
            offsets = {each: at.offset for each, at in committed.items()}
            snapshot = GroupSnapshot(group, "", None, offsets, {})
            own = {*offsets, *snapshot.owners}
            added_count = len(own - partitions)
            if batch and added_count and len(partitions) + added_count > _PARTITIONS_PER_LOOKUP:
                yield batch
                batch, partitions = [], set()
            batch.append(snapshot)
            partitions |= own
        if batch:
            yield batch

    async def lag(self, name: str) -> tuple[list[GroupLag], list[Gap]]:
        """Return a list with the group's lag, unless it is unknown, and the failed lookups."""
        survey = Survey(self._admin, _TIMEOUT_S)
        return self._lags.get(name) or (await group_lags(survey, [name]), survey.gaps)

    async def description(self, name: str) -> GroupDescription:
        return self._known.descriptions.get(name) or await self._admin.describe_group(name)

    async def coordinator(self, name: str) -> Node:
        return self._known.coordinators.get(name) or await self._admin.coordinator(name)

    async def group_epochs(self, name: str) -> DescribedGroup | None:
        if name not in self._known.descriptions:
            return await self._admin.group_epochs(name)
        return self._known.details.get(name)

    async def committed_epochs(self, name: str) -> dict[TopicPartition, int]:
        if (offsets := self._known.offsets.get(name)) is None:
            offsets = await self._admin.offsets_with_epochs(name)
        return {each: at.leader_epoch for each, at in offsets.items() if at.leader_epoch >= 0}


def _may_succeed_alone(gap: Gap) -> bool:
    """Return whether a lookup may have failed only because of another group's partitions."""
    return gap.error is not None and not isinstance(gap.error.__cause__, NotConnected)
