"""The context in which a command of the controller is decided, and its result."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, TypeVar

from minikafka.server.security.authorizer.caller import THIS_NODE, Caller
from minikafka.server.state_machine import decision

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.metadata.record_types import MetadataRecord
    from minikafka.server.quotas.mutations import MutationQuota

ResponseT = TypeVar("ResponseT", covariant=True)


class ControllerRequestContext(NamedTuple):
    """The request's version, who has sent it, and when it is decided by loop and wall clock."""

    version: int
    now_ms: int
    caller: Caller = THIS_NODE
    mutation_quota: MutationQuota | None = None
    wall_ms: int = 0

    def charge(self, partition_count: int) -> None:
        """A topic is about to gain or lose so many partitions (KIP-599). Raises KafkaError 89."""
        if self.mutation_quota is not None:
            self.mutation_quota.charge(partition_count)


class Decision(decision.Decision["Sequence[MetadataRecord]", ResponseT]):
    """Metadata records, and the response to the one request that asked.

    An `atomic` decision goes into one batch, so that it happens as a whole or not at all. One that
    is not may be cut between records when it is large (the leaders of ten thousand partitions).
    `kraft_version`: the quorum is to raise its own to this; its records are none of the metadata's.
    """

    __slots__ = ("atomic", "kraft_version")

    def __init__(
        self,
        records: Sequence[MetadataRecord],
        response: ResponseT,
        *,
        atomic: bool = True,
        kraft_version: int | None = None,
    ) -> None:
        super().__init__(records, response)
        self.atomic = atomic
        self.kraft_version = kraft_version
