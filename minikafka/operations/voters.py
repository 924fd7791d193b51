"""Adds and removes voters of the metadata quorum (KIP-853).

Callers give only node ids. The directory ids are looked up in the quorum's description.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final
from uuid import UUID

from minikafka.operations.cluster import describe_quorum
from minikafka.operations.errors import OperationError
from minikafka.operations.health import is_static, lagging_voters
from minikafka.operations.survey import Survey
from minikafka_client import BrokerError, ErrorCode, QuorumDescription, QuorumReplica

_KRAFT_VERSION: Final = "kraft.version"


async def add_voter(survey: Survey, node_id: int, listeners: Mapping[str, tuple[str, int]]) -> UUID:
    """Add a running controller to the voters of the metadata quorum, and return its directory id.

    `listeners` maps the name of each controller listener to its host and port. Raises
    OperationError if the quorum is static, or if the node is already a voter or is not replicating
    the metadata log.
    """
    quorum = await _dynamic_quorum(survey)
    if _newest(quorum.voters, node_id) is not None:
        raise OperationError(
            f"node {node_id} is already a voter; if its disk was replaced, remove the voter first"
        )

    async def is_following() -> bool:
        nonlocal quorum
        quorum = await describe_quorum(survey)
        return _newest(quorum.observers, node_id) is not None

    await survey.until(is_following)
    observer = _newest(quorum.observers, node_id)
    if observer is None:
        raise OperationError(
            f"node {node_id} is not replicating the metadata log; start it as a controller with "
            "the cluster's id and controller.quorum.bootstrap.servers"
        )
    with _done_if(ErrorCode.DUPLICATE_VOTER):
        await survey.admin.add_raft_voter(
            node_id, observer.directory_id, listeners, timeout_ms=3000 * survey.timeout_s
        )
    return observer.directory_id


async def plan_voter_removal(survey: Survey, node_id: int) -> tuple[QuorumReplica, list[int]]:
    """Check that a voter can be removed from the metadata quorum. Return the voter and the ids of
    the remaining voters.

    The new voter set takes effect as soon as it is written, so a majority of it must be running.
    Otherwise the quorum would stall and could not even undo the removal. Raises OperationError if
    the removal is impossible or unsafe.
    """
    quorum = await _dynamic_quorum(survey)
    voter = _newest(quorum.voters, node_id)
    staying = sorted(each.replica_id for each in quorum.voters if each.replica_id != node_id)
    if voter is None:
        raise OperationError(f"node {node_id} is not a voter; the voters are {_listed(staying)}")
    if not staying:
        raise OperationError(f"node {node_id} cannot be removed, because it is the only voter")
    behind: list[int] = []

    async def has_majority() -> bool:
        # A voter that just died still looks healthy, so count only voters that have fetched since
        # this check began.
        now = await describe_quorum(survey)
        began_ms = max(each.last_fetch_ms for each in quorum.voters)
        alive = {each.replica_id for each in now.voters if each.last_fetch_ms >= began_ms}
        well = (alive | {now.leader_id}) - set(lagging_voters(now))
        behind[:] = [each for each in staying if each not in well]
        return 2 * len(behind) < len(staying)

    if not await survey.until(has_majority):
        raise OperationError(
            f"the remaining voters ({_listed(staying)}) would have no majority, because these "
            f"voters are down or lagging: {_listed(behind)}; start them, and repeat the command"
        )
    return voter, staying


async def remove_voter(survey: Survey, voter: QuorumReplica) -> None:
    """Remove the voter that `plan_voter_removal` has returned."""
    with _done_if(ErrorCode.VOTER_NOT_FOUND):
        await survey.admin.remove_raft_voter(voter.replica_id, voter.directory_id)


@contextmanager
def _done_if(code: ErrorCode) -> Iterator[None]:
    """Ignore the error which says that a planned change has already been made.

    If the quorum's leader changes before it responds, the request is sent again to the new leader.
    """
    try:
        yield
    except BrokerError as error:
        if error.code is not code:
            raise


async def _dynamic_quorum(survey: Survey) -> QuorumDescription:
    quorum = await describe_quorum(survey)
    if is_static(quorum):
        raise OperationError(
            f"the voters are fixed by controller.quorum.voters until the feature {_KRAFT_VERSION} "
            "is upgraded to 1"
        )
    return quorum


def _newest(replicas: list[QuorumReplica], node_id: int) -> QuorumReplica | None:
    """Return the entry for a node in the quorum's description, or None if the node is not listed.
    If the node has several entries, return the entry with the most recent fetch.

    After a disk replacement, a node is also listed with its old directory id for a few minutes.
    """
    found = [each for each in replicas if each.replica_id == node_id]
    return max(found, key=lambda each: each.last_fetch_ms, default=None)


def _listed(node_ids: list[int]) -> str:
    return ", ".join(map(str, node_ids))
