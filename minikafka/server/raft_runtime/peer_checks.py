"""Checks the responses and the metadata that a node receives from the other nodes of its quorum.

Raft assumes that all nodes belong to one cluster, share one history and can read each other's
records. The driver therefore has each response, fetched batch and fetched snapshot checked before
it uses them. A node stops in these cases:

- While it starts, the voters in its settings belong to another cluster or deny it access.
- Its committed metadata conflicts with the quorum's, which `history_check` detects.
- The quorum's metadata needs a newer version of minikafka.
"""

from __future__ import annotations

import logging
from contextlib import contextmanager
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.metadata.compatibility import CompatibilityCheck
from minikafka.server.raft_core.effects import ReplicatedBatches
from minikafka.server.raft_core.events import RequestFailed, ResponseReceived
from minikafka.server.raft_core.leader_and_epoch import exhausts_epochs, leader_of
from minikafka.server.raft_runtime.history_check import (
    HistoryCheck,
    HistoryConflictError,
    check_against_image,
    explain_conflict,
)
from minikafka.server.raft_runtime.inspection import inspect_batches, inspect_snapshot
from minikafka.server.raft_runtime.replay import image_of_snapshot
from minikafka.server.raft_runtime.storage import StorageError
from minikafka.text.cluster_ids import BACKSLASH_ADVICE, explain_backslashes, may_be_misread

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from minikafka.server.raft_core.events import Event
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_core.snapshots import Snapshot
    from minikafka.server.raft_runtime.log import RaftLog
    from minikafka.server.raft_runtime.replay import MetadataReplay

_LOG = logging.getLogger("minikafka.quorum")


class PeerChecks:
    """Decides whether this node can continue with what its peers have sent.

    A check raises an exception if the node must stop. If the metadata is at fault, it first calls
    `leave_quorum`, so that the node takes no further part in elections or replication.
    """

    def __init__(
        self,
        cluster_id: str,
        node: RaftNode,
        log: RaftLog,
        replay: MetadataReplay,
        history: HistoryCheck,
        leave_quorum: Callable[[], None],
    ) -> None:
        self._cluster_id = cluster_id
        self._node = node
        self._log = log
        self._replay = replay
        self._history = history
        self._leave_quorum = leave_quorum
        self._refused_by: set[int] = set()
        # This maps each node that reports another cluster id to the committed offset at its last
        # report.
        self._foreign_nodes: dict[int, int] = {}
        self._fetched = CompatibilityCheck({})

    def check_event(self, event: Event) -> Event | None:
        """Check a queued event before the Raft state machine receives it. Return the event to
        process, or None if there is nothing to process yet.

        Raises an exception if a response shows that this node cannot continue, because it is in the
        wrong cluster, is not authorized, or has conflicting metadata.
        """
        if not isinstance(event, (ResponseReceived, RequestFailed)):
            return event
        if isinstance(event, ResponseReceived):
            epoch = leader_of(event.response).epoch
            if exhausts_epochs(epoch, self._node.epoch):
                _LOG.error("node %d has sent the impossible epoch %d", event.node_id, epoch)
                event = RequestFailed(event.node_id, event.request, event.address)
        with self.failing_on_conflict():
            if isinstance(event, ResponseReceived):
                self._require_same_cluster(event)
                self._require_cluster_action(event)
            return self._history.receive(event)

    def check_batches(self, batches: ReplicatedBatches) -> None:
        """Raise `StorageError` instead of storing metadata that conflicts with the image or needs a
        newer version.

        While this node is catching up, an unsupported level may still be lowered by a later record.
        """
        with self.failing_on_conflict():
            check_against_image(batches.data, self._replay.image)
        check = self._fetched
        check.levels = self._replay.image.features | check.levels
        inspect_batches(check, batches.data, batches.base_offset)
        end_offset = batches.base_offset + batches.record_count
        if check.unreadable or end_offset >= self._node.initial_high_watermark:
            self.require_supported(check)

    def check_snapshot(self, end_offset: int, epoch: int, fetched: Snapshot) -> bool:
        """Check a fetched snapshot, and return whether this node needs it."""
        self.require_supported(inspect_snapshot(end_offset, fetched))
        image = image_of_snapshot(end_offset, epoch, fetched)
        return self._history.check_snapshot(image, self._replay.image_at)

    def snapshot_installed(self) -> None:
        """Forget the findings in earlier batches, because a snapshot has replaced them."""
        self._fetched = CompatibilityCheck({})

    def require_supported(self, check: CompatibilityCheck) -> None:
        """Raise `StorageError` if `check` has found metadata that this version cannot use."""
        if refusal := check.refusal():
            self._leave_quorum()
            raise StorageError(f"{self._log.directory}: {refusal}")

    @contextmanager
    def failing_on_conflict(self) -> Iterator[None]:
        """Handle a conflict between this node's committed metadata and the quorum's metadata. If
        the `with` block raises `HistoryConflictError`, leave the quorum, record the conflict on
        disk, and raise a fatal `StorageError` with recovery instructions.
        """
        try:
            yield
        except HistoryConflictError as conflict:
            self._leave_quorum()
            text = explain_conflict(str(conflict), self._replay.image_at(self._log.log_end_offset))
            self._log.committed.note_conflict(text)
            raise StorageError(f"{self._log.directory}: {text}") from None

    def _require_same_cluster(self, event: ResponseReceived) -> None:
        """Stop a starting node if too few voters share its cluster id to form a majority.

        Otherwise the node logs the error and keeps retrying.
        """
        foreign_nodes, voters = self._foreign_nodes, self._node.voters
        if getattr(event.response, "error_code", 0) != ErrorCode.INCONSISTENT_CLUSTER_ID:
            foreign_nodes.pop(event.node_id, None)
            return
        evidence = (
            f"this node belongs to cluster {self._cluster_id}, but node {event.node_id} of its "
            "quorum does not"
        )
        if backslashes := _suspect_backslashes(self._cluster_id, event.other_cluster_id):
            evidence = f"node {event.node_id} of the quorum has refused this node: {backslashes}"
        if event.node_id not in foreign_nodes:
            _LOG.error("%s", evidence)
        committed = foreign_nodes[event.node_id] = self._history.committed.end_offset
        if sum(foreign_nodes.get(voter) != committed for voter in voters.ids) >= voters.majority:
            return
        if not self._is_misconfigured(event):
            return
        if backslashes:
            raise StorageError(evidence)
        if committed:
            raise HistoryConflictError(
                f"{evidence} (pass this node's cluster id with --cluster-id when you start a node "
                "with empty directories)"
            )
        raise StorageError(f"{self._log.directory}: {evidence}.")

    def _require_cluster_action(self, event: ResponseReceived) -> None:
        """Check whether a Raft response reports that this node lacks the CLUSTER_ACTION permission.

        During startup, that is fatal and raises `CLUSTER_AUTHORIZATION_FAILED` if the response came
        from an address in the settings. Otherwise the node logs the error and keeps retrying.
        """
        code = getattr(event.response, "error_code", 0)
        if code != ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            self._refused_by.discard(event.node_id)
            return
        reason = (
            "a controller denied access to this node: its principal on the controller listener "
            "must be in super.users or have the CLUSTER_ACTION permission"
        )
        if self._is_misconfigured(event):
            raise KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, reason)
        if event.node_id not in self._refused_by:
            self._refused_by.add(event.node_id)
            _LOG.error("%s", reason)

    def _is_misconfigured(self, rejection: ResponseReceived) -> bool:
        """Return whether a rejection comes from an address in the settings, during startup.

        Another cluster may have taken over a stored address. And if the settings have worked
        before, a name may be stale only briefly, but for all nodes at once.
        """
        is_starting = self._node.initial_high_watermark < 0
        return is_starting and self._node.addresses.is_configured(rejection.address)


def _suspect_backslashes(own_id: str, other_id: str | None) -> str | None:
    """Return the advice for a peer that may only read this node's cluster id differently.

    This advice is harmless if it is wrong, whereas that for a conflict moves data away.
    """
    if other_id is not None:
        return explain_backslashes(own_id, other_id)
    if may_be_misread(own_id):
        return (
            f"check whether its cluster id and {own_id} differ only in backslashes. "
            f"{BACKSLASH_ADVICE}"
        )
    return None
