"""Judges what tenants were allowed and refused by the ACLs that were in force at the time.

Brokers learn of an ACL a little after it is committed. So an answer is right if the ACLs agree with
it at some offset between what its broker must have known when it was asked, and the end.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from minikafka.protocol.acls import (
    WILDCARD,
    WILDCARD_PRINCIPAL,
    AclOperation,
    PatternType,
    PermissionType,
)
from minikafka.protocol.records.metadata.access_control_entry_record import (
    AccessControlEntryRecord,
)
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import MetadataImage
from minikafka.sim.cluster.cluster import SimCluster

WITHOUT_THE_RIGHT: Final = "nothing is done without the right"
WITH_THE_RIGHT: Final = "who has the right is not refused"


class Attempt(NamedTuple):
    """What `user` has asked to do with `topic`, of a node that knew the log up to `offset`."""

    user: str
    operation: AclOperation
    topic: str
    offset: int


class RightsChecker:
    """Keeps the ACLs as they were after each change, and every value that was sent."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._history: list[tuple[int, list[AccessControlEntryRecord]]] = [(-1, [])]
        self.sent: dict[bytes, Attempt] = {}
        self.refused: set[bytes] = set()
        cluster.metadata.after.append(self._replayed)

    def _replayed(self, image: MetadataImage, delta: MetadataDelta) -> None:
        if delta.security_changed:
            self._history.append((image.offset, list(image.acls.values())))

    def known_to(self, node_id: int) -> int:
        """What a broker has applied, and at least all that was committed before it started."""
        broker = self._cluster.nodes[node_id].broker
        applied = -1 if broker is None or broker.quorum is None else broker.quorum.image.offset
        return max(applied, self._cluster.metadata.committed_at_start[node_id] - 1)

    def allowed(self, attempt: Attempt) -> None:
        """It was done, or has failed for another reason than rights."""
        self._cluster.findings.reach(f"{attempt.operation.name} allowed")
        self._cluster.findings.require(
            True in self._verdicts(attempt), WITHOUT_THE_RIGHT, f"{attempt} was allowed"
        )

    def denied(self, attempt: Attempt) -> None:
        self._cluster.findings.reach(f"{attempt.operation.name} denied")
        self._cluster.findings.require(
            False in self._verdicts(attempt), WITH_THE_RIGHT, f"{attempt} was denied"
        )

    def judge_log(self, values: Iterable[bytes]) -> None:
        """At the end: also what nobody was told of has been written with the right."""
        for value in values:
            attempt = self.sent[value]
            is_right = value not in self.refused and True in self._verdicts(attempt)
            self._cluster.findings.require(is_right, WITHOUT_THE_RIGHT, f"{attempt} is in the log")

    def _verdicts(self, attempt: Attempt) -> set[bool]:
        verdicts = set()
        for offset, acls in reversed(self._history):
            verdicts.add(_permits(acls, attempt))
            if offset <= attempt.offset:
                break
        return verdicts


def _permits(acls: list[AccessControlEntryRecord], attempt: Attempt) -> bool:
    """The rules once more, without index or memory, for operations that no other implies."""
    permissions = {
        acl.permission_type
        for acl in acls
        if acl.principal in (f"User:{attempt.user}", WILDCARD_PRINCIPAL)
        and acl.operation in (attempt.operation, AclOperation.ALL)
        and (
            attempt.topic.startswith(acl.resource_name)
            if acl.pattern_type == PatternType.PREFIXED
            else acl.resource_name in (attempt.topic, WILDCARD)
        )
    }
    return permissions == {PermissionType.ALLOW}
