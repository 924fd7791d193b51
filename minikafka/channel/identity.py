"""Decides whether a connection has reached the node for which it was opened.

An address may lead to another node, because names are stale for a while and containers take over
each other's addresses. A connection to the wrong node would outlast the correction of the name, so
it must end. A node that implements KIP-1242 refuses it in the handshake. With any other node, the
responses are the only evidence. This module does no I/O.

Another cluster id or `INVALID_VOTER_KEY` ends the connection at once. An error such as
`NOT_COORDINATOR` ends it only if the same error persists, because the right node also denies its
role while a change spreads. The same holds for `INVALID_VOTER_KEY` from a bootstrap server, which
may be any node. Asking every node for its id with DescribeConfigs, as the doctor does, needs a
permission that clients rarely have.
"""

from collections.abc import Container, Iterator, Sequence
from functools import cache
from typing import Any, Final, NamedTuple

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.types import FRESH, Message, Struct

RAFT_CLIENT: Final = "raft-client-"
"""The start of the client id with which a node sends Raft requests, as in Kafka."""
BROKER_CLIENT: Final = "broker-{}"
FETCHER_CLIENT: Final = "broker-{}-fetcher-{}"
REPAIR_CLIENT: Final = "broker-{}-repair"
BROKER_CLIENTS: Final = (BROKER_CLIENT, FETCHER_CLIENT, REPAIR_CLIENT)
"""The formats of the client ids with which a broker connects to others. Each field is a number."""

_DENIED_FOR_S: Final = 3.0
_DENIALS: Final = 3
"""The right node also denies a role while a change spreads, but not for this long and so often."""
_FORGOTTEN_AFTER_S: Final = 10.0

_ROLE_ERRORS: Final = frozenset(
    {ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_COORDINATOR, ErrorCode.NOT_CONTROLLER}
)
_LEADER_ERRORS: Final = _ROLE_ERRORS | {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC_ID,
}
_DENIALS_BY_API: Final[dict[int, frozenset[ErrorCode]]] = {
    ApiKey.PRODUCE: _LEADER_ERRORS,
    ApiKey.FETCH: _LEADER_ERRORS,
    ApiKey.LIST_OFFSETS: _LEADER_ERRORS,
    ApiKey.SHARE_FETCH: _LEADER_ERRORS,
    # The active controller of another cluster does not know the broker.
    ApiKey.BROKER_HEARTBEAT: _ROLE_ERRORS
    | {ErrorCode.STALE_BROKER_EPOCH, ErrorCode.BROKER_ID_NOT_REGISTERED},
}
_TO_VOTERS: Final = frozenset(
    {ApiKey.VOTE, ApiKey.BEGIN_QUORUM_EPOCH, ApiKey.END_QUORUM_EPOCH, ApiKey.FETCH}
)
_SHOW_THE_CLUSTER: Final = frozenset(
    {ApiKey.METADATA, ApiKey.DESCRIBE_CLUSTER, ApiKey.BROKER_REGISTRATION}
)
_OTHER_CLUSTER: Final = "a node of another cluster answered"
_KEY_FIELDS: Final = ("name", "topic_id", "group_id", "index", "partition", "partition_index")


class ExpectedNode(NamedTuple):
    """The node that a connection is meant to reach, and the kind of its listener.

    A negative `node_id` stands for any node of the cluster, as at a bootstrap address.
    """

    cluster_id: str
    node_id: int
    is_controller: bool = False

    def __str__(self) -> str:
        role = "controller" if self.is_controller else "broker"
        node = f"{role} {self.node_id}" if self.node_id >= 0 else f"a {role}"
        return f"{node} of cluster {self.cluster_id}"

    def mismatch(self, evidence: str) -> str:
        """Return the message for a connection that has reached another node."""
        return f"expected {self}, but {evidence}"

    def wrong_listener(self, served_apis: Container[int]) -> str | None:
        """Return the evidence if a listener with these APIs is of the wrong kind."""
        if (ApiKey.VOTE if self.is_controller else ApiKey.METADATA) in served_apis:
            return None
        return f"a {'broker' if self.is_controller else 'controller'} listener answered"


class IdentityCheck:
    """Looks for evidence of a wrong node in the responses on one connection."""

    __slots__ = ("_count", "_denied", "_first_at", "_last_at", "expected", "is_confirmed")

    def __init__(self, expected: ExpectedNode, *, is_confirmed: bool) -> None:
        self.expected = expected
        self.is_confirmed = is_confirmed
        """Whether the node has compared the ids, so that its errors are no evidence."""
        self._denied: set[tuple[Any, ...]] = set()
        self._count = 0
        self._first_at = self._last_at = 0.0

    def other_cluster(self, response: Any) -> str | None:
        """Return the evidence if a response comes from another cluster, and must not be used."""
        if response.api_key not in _SHOW_THE_CLUSTER:
            return None
        if response.api_key == ApiKey.BROKER_REGISTRATION:
            is_other = response.error_code == ErrorCode.INCONSISTENT_CLUSTER_ID
            return _OTHER_CLUSTER if is_other else None
        found = response.cluster_id
        is_other = found and found != self.expected.cluster_id
        return f"a node of cluster {found} answered" if is_other else None

    def other_node(self, response: Message, now: float) -> str | None:
        """Return the evidence if a response, with those before it, shows the wrong node."""
        if self.is_confirmed or response.api_key in (ApiKey.METADATA, ApiKey.DESCRIBE_CLUSTER):
            return None
        if self.expected.is_controller and response.api_key in _TO_VOTERS:
            return self._judge_voter(response, now)
        denied = set(_find_errors([response], _DENIALS_BY_API.get(response.api_key, _ROLE_ERRORS)))
        if not (denied or self._denied):
            return None
        # Only a leader accepts records. Closing its connection could duplicate those in flight.
        if response.api_key == ApiKey.PRODUCE and any(_find_errors([response], (ErrorCode.NONE,))):
            self._denied = set()
            return None
        return self._note_denials(denied, now)

    def _judge_voter(self, response: Any, now: float) -> str | None:
        """Return the evidence in the response to a Raft request."""
        if response.error_code == ErrorCode.INCONSISTENT_CLUSTER_ID:
            return _OTHER_CLUSTER
        if response.api_key == ApiKey.FETCH:
            return self._judge_leader(response, now)
        if not any(_find_errors([response], (ErrorCode.INVALID_VOTER_KEY,))):
            return None
        if self.expected.node_id >= 0:
            return "a node with another node id or directory id answered (INVALID_VOTER_KEY)"
        # A bootstrap server is asked for each missing voter, and rejects all but its own key.
        # If the voter stays missing, the server's name may lead to it by now.
        return self._note_denials({(ErrorCode.INVALID_VOTER_KEY,)}, now)

    def _judge_leader(self, response: Any, now: float) -> str | None:
        """Return the evidence if a Raft Fetch response contradicts the leader that it names."""
        node_id = self.expected.node_id
        for topic in response.responses if node_id >= 0 else ():
            for data in topic.partitions:
                leader_id = data.current_leader.leader_id if data.current_leader else -1
                # Only the leader answers without an error.
                if not data.error_code and leader_id not in (-1, node_id):
                    return f"controller {leader_id} answered"
                if data.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER and leader_id == node_id:
                    return self._note_denials({(data.error_code,)}, now)
        return None

    def _note_denials(self, denied: set[tuple[Any, ...]], now: float) -> str | None:
        """Return the evidence if the node keeps denying a role that the metadata gives it.

        A caller whose metadata was out of date learns that and asks another node. Only a caller at
        the wrong node keeps receiving the same denial.
        """
        if not denied:
            return None
        # `_denied` holds the denials that every response of the current series has repeated.
        if now - self._last_at > _FORGOTTEN_AFTER_S or not self._denied:
            self._denied, self._count, self._first_at = denied, 0, now
        if not (repeated := self._denied & denied):
            return None
        self._count, self._last_at = self._count + 1, now
        self._denied = repeated
        if self._count < _DENIALS or now - self._first_at < _DENIED_FOR_S:
            return None
        error = ErrorCode(min(key[-1] for key in repeated)).name
        return f"the node keeps answering {error}, so it may be another node"


def _find_errors(structs: Sequence[Struct], errors: Container[int]) -> Iterator[tuple[Any, ...]]:
    """Yield the topic, partition or group of each of the `errors` in a response, and its code."""
    keys, codes, nested = _layout(type(structs[0]))
    for struct in structs:
        for name in codes:
            if (code := getattr(struct, name)) in errors:
                yield *(getattr(struct, key) for key in keys), code
        for name in nested:
            value = getattr(struct, name)
            if type(value) is list and value and isinstance(value[0], Struct):
                for found in _find_errors(value, errors):
                    yield *(getattr(struct, key) for key in keys), *found


@cache
def _layout(kind: type[Struct]) -> tuple[list[str], list[str], list[str]]:
    """Return the fields that identify a struct, hold its error codes, and may hold more structs."""
    fields = kind._defaults
    return (
        [name for name in fields if name in _KEY_FIELDS],
        [name for name in fields if name.endswith("error_code")],
        [name for name, default in fields.items() if default is FRESH],
    )
