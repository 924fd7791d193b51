"""Counts rare events inside simulated brokers that leave no trace in the metadata or the logs.

While a simulation runs, some methods of the production code are wrapped. Each wrapper recognizes
its event from the object's state before the call and from the call's result or exception.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from typing import Any, Final, NamedTuple
from unittest.mock import patch

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.slices import Steps
from minikafka.server.controller_core.nodes.sessions import BrokerSessions
from minikafka.server.controller_runtime.liveness import BrokerLiveness
from minikafka.server.coordinators.runtime import coordinator_loader
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.log import partition_log
from minikafka.server.log.producers import snapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.log.reading.pending_read import PendingRead
from minikafka.server.log.recovery import segment_recovery
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.writing import snapshotter
from minikafka.server.raft_core.vote_handler import VoteHandler
from minikafka.server.raft_runtime.log import RaftLog
from minikafka.server.raft_runtime.manager import RaftManager
from minikafka.server.replication.fetch import reading
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.storage import maintenance
from minikafka.server.replication.storage.full_directories import FullDirectories
from minikafka.server.replication.storage.log_manager import LogManager
from minikafka_client.consumer.nearest import NearestReplicas


class Probe(NamedTuple):
    """A rule that detects a rare event in a broker, such as a refused pre-vote, from the calls of
    one method. `branch` is the name of the event.

    A call counts if `begins` returns true for the method's object before the call, and `ends`
    returns true for the call's outcome. The outcome is the return value or the raised `KafkaError`.
    """

    branch: str
    owner: object
    method: str
    begins: Callable[[Any], bool] = lambda owner: True
    ends: Callable[[Any], bool] = lambda outcome: True


def _refused_with(code: ErrorCode) -> Callable[[Any], bool]:
    return lambda outcome: isinstance(outcome, KafkaError) and outcome.code == code


def _is_loading(context: Any) -> bool:
    return bool(context.unavailable is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)


def _is_something(outcome: Any) -> bool:
    return outcome is not None


_PROBES: Final = (
    Probe("pre-vote refused", VoteHandler, "_would_grant_vote", ends=lambda granted: not granted),
    Probe("metadata snapshot written", RaftLog, "snapshot_written"),
    Probe("metadata snapshot installed", RaftLog, "install_snapshot"),
    Probe(
        "controller deposed with decisions pending",
        RaftManager,
        "_fail_waiting",
        begins=lambda host: len(host._waiting) > 0,
    ),
    Probe("broker found gone by its connections", BrokerLiveness, "_refused"),
    Probe("broker fenced early", BrokerSessions, "await_absent", ends=_is_something),
    Probe("diverging epoch told", reading, "diverging_epoch", ends=_is_something),
    Probe(
        "not enough replicas",
        Partition,
        "append",
        ends=_refused_with(ErrorCode.NOT_ENOUGH_REPLICAS),
    ),
    Probe(
        "out of range", LogReader, "check_range", ends=_refused_with(ErrorCode.OFFSET_OUT_OF_RANGE)
    ),
    Probe("duplicate answered from the window", ProducerStates, "check", ends=_is_something),
    Probe("coordinator loading", CoordinatorContext, "write", begins=_is_loading),
    Probe("torn log cut at the start", Segment, "truncate_file"),
    Probe(
        "log snapshot taken",
        snapshotter.Snapshotter,
        "take",
        begins=lambda owner: snapshots.is_resumable(owner._segments.active),
    ),
    Probe(
        "producer snapshot written in steps",
        snapshots.ProducerSnapshots,
        "finish",
        begins=lambda owner: owner.has_unfinished,
    ),
    Probe("recovery resumed at a snapshot", segment_recovery, "restore_transaction_index"),
    Probe("producer state rebuilt for a truncation", partition_log, "rebuild_producers"),
    Probe("fetch waited for cold or unverified data", PendingRead, "result"),
    Probe("disk full", FullDirectories, "add"),
    Probe("consumer sent to a follower", NearestReplicas, "advise"),
)


def wrap(owner: object, name: str, wrapper: Callable[..., Any]) -> AbstractContextManager[object]:
    """Patch a method or function with `wrapper`, whose first argument is the original."""
    original = getattr(owner, name)
    return patch.object(owner, name, lambda *args, **named: wrapper(original, *args, **named))


def loading_in_chunks(size_bytes: int) -> AbstractContextManager[object]:
    """Make coordinators load their logs in chunks of `size_bytes` inside the `with` block.

    Simulated logs are short, so with the normal chunk size no request would ever reach a
    coordinator that is still loading.
    """
    return patch.object(coordinator_loader, "_PIECE_BYTES", size_bytes)


@contextmanager
def frequent_snapshots() -> Iterator[None]:
    """Make brokers treat the short simulated logs like large ones inside the `with` block.

    They take a snapshot every few batches, write it in steps, and resume there after a crash.
    Loading logs and rebuilding producer state take time, in which the cluster can change.
    """
    with (
        patch.multiple(snapshots, MIN_SEGMENT_BYTES=1, PRODUCERS_PER_STEP=2),
        patch.multiple(snapshotter, DUE_BATCH_COUNT=2),
        patch.multiple(maintenance, MAX_BACKLOG_BATCHES=0, BACKLOG_CHECK_MS=300),
        wrap(LogManager, "load", _slowly),
        wrap(partition_log, "rebuild_producers", _slowly),
    ):
        yield


def _slowly(start: Callable[..., Steps[Any]], *args: Any, **named: Any) -> Steps[Any]:
    result = yield from start(*args, **named)
    yield lambda: asyncio.sleep(0.1)
    return result


@contextmanager
def count_branches(
    reach: Callable[[str], None], probes: Sequence[Probe] = _PROBES
) -> Iterator[None]:
    """Call `reach` with the name of each event of `probes` that occurs in the `with` block."""

    def call(probe: Probe, method: Any, owner: Any, *args: Any, **named: Any) -> Any:
        may_be = probe.begins(owner)
        try:
            outcome = method(owner, *args, **named)
        except KafkaError as error:
            if may_be and probe.ends(error):
                reach(probe.branch)
            raise
        if may_be and probe.ends(outcome):
            reach(probe.branch)
        return outcome

    with ExitStack() as stack:
        for probe in probes:
            stack.enter_context(wrap(probe.owner, probe.method, partial(call, probe)))
        yield
