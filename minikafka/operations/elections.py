"""Plans and runs preferred and unclean leader elections."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics, partition_name, partition_states
from minikafka_client import BrokerError, PartitionInfo, TopicPartition


class Election(NamedTuple):
    """A partition's leader before and after an election.

    None means no leader or an unknown leader.
    """

    place: TopicPartition
    before: int | None
    after: int | None


async def plan_elections(
    survey: Survey, places: Iterable[TopicPartition], *, unclean: bool
) -> dict[TopicPartition, PartitionInfo]:
    """Return the partitions that need a preferred or an unclean election, with their current
    state.
    """
    return {
        place: state
        for place, state in (await _states(survey, places)).items()
        if (state.leader < 0 if unclean else state.leader != state.replicas[0])
    }


async def elect_leaders(
    survey: Survey, planned: Mapping[TopicPartition, PartitionInfo], *, unclean: bool
) -> list[Election]:
    """Run the planned elections and return the old and new leaders.

    Elections that the controller rejects are recorded in `survey.gaps`. Raises ClientError if the
    request fails.
    """
    if not planned:
        return []
    refused = await survey.admin.elect_leaders(planned, unclean=unclean)
    for place, code in refused.items():
        survey.miss(partition_name(place), BrokerError(code))
    held = [place for place in planned if place not in refused]
    leaders: dict[TopicPartition, int] = {}

    async def are_known() -> bool:
        states = await _states(survey, held)
        leaders.update({p: s.leader for p, s in states.items() if s.leader != planned[p].leader})
        return len(leaders) == len(states)

    await survey.until(are_known)
    return [Election(p, _leader(planned[p].leader), _leader(leaders.get(p, -1))) for p in held]


async def _states(
    survey: Survey, places: Iterable[TopicPartition]
) -> dict[TopicPartition, PartitionInfo]:
    wanted = set(places)
    topics = await describe_topics(survey, sorted({place.topic for place in wanted}))
    return {place: state for place, state in partition_states(topics) if place in wanted}


def _leader(node_id: int) -> int | None:
    return None if node_id < 0 else node_id
