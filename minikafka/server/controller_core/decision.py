"""The input and output types of the controller's request handlers: the context of a request, and
the resulting metadata records and response.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from minikafka.server.security.authorizer.caller import THIS_NODE, Caller
from minikafka.server.state_machine import decision

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.metadata.record_types import MetadataRecord
    from minikafka.server.quotas.mutations import MutationQuota


class ControllerRequestContext(NamedTuple):
    """The API version and the sender of a controller request, and the time at which the controller
    processes the request.
    """

    version: int
    now_ms: int
    caller: Caller = THIS_NODE
    mutation_quota: MutationQuota | None = None
    wall_ms: int = 0
    unknown_hosts: frozenset[str] = frozenset()
    """The host names in the request that could not be resolved."""

    def charge(self, partition_count: int) -> None:
        """Charge the creation or deletion of partitions to the client's mutation quota (KIP-599).

        Raises `THROTTLING_QUOTA_EXCEEDED` if the quota is exhausted.
        """
        if self.mutation_quota is not None:
            self.mutation_quota.charge(partition_count)


class Decision[ResponseT](decision.Decision["Sequence[MetadataRecord]", ResponseT]):
    """The result of a controller request: the metadata records to write, and the response to send.

    If `atomic` is true, the records are written as a single batch. Otherwise a large number of
    records, such as new leaders for ten thousand partitions, may be split into several batches.

    If `kraft_version` is set, the quorum must upgrade to that version. The upgrade uses Raft
    control records, not metadata records.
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
