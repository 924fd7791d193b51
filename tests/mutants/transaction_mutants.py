"""Planted bugs of transactions and KIP-848 groups, each with the guarantees that it may violate."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest
from mutants.mutant import Mutant, Plant

from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.topic_names import (
    CONSUMER_OFFSETS_TOPIC,
    INTERNAL_TOPICS,
    TRANSACTION_STATE_TOPIC,
)
from minikafka.server.broker_services.transactions.add_partitions_to_txn_manager import (
    AddPartitionsToTxnManager,
)
from minikafka.server.broker_services.transactions.marker_channel_manager import (
    TransactionMarkerChannelManager,
)
from minikafka.server.controller_core import partitions
from minikafka.server.coordinators.group.modern import membership as modern_membership
from minikafka.server.coordinators.group.modern import pending_assignment
from minikafka.server.coordinators.group.modern import timers as modern_timers
from minikafka.server.coordinators.group.offsets import transactional_commits
from minikafka.server.coordinators.group.offsets.pending import PendingOffsets
from minikafka.server.coordinators.runtime.latest_records import LatestRecords
from minikafka.server.coordinators.transaction import ending, initialization
from minikafka.server.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
from minikafka.server.coordinators.transaction.transaction import TransactionState
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.producers.unstable_transactions import UnstableTransactions
from minikafka.server.log.producers.verification_state import VerificationState
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.sim.cluster.cluster import AVAILABLE, NO_EXCEPTION
from minikafka.sim.cluster.paused_assignments import DISJOINT_TARGETS, MEMBERS_ONLY
from minikafka.sim.transactions import group_checker
from minikafka.sim.transactions.group_checker import EXACTLY_ONCE, OFFSETS, ONE_OWNER
from minikafka.sim.transactions.parameters import FAULTS
from minikafka.sim.transactions.scenario import run_transactions
from minikafka.sim.transactions.stable_offset_checker import ADVANCES
from minikafka.sim.transactions.transaction_checker import (
    ATOMIC,
    FENCED,
    HARMLESS,
    ISOLATED,
    REMEMBERED,
    UNDISTURBED,
)


def replace(owner: object, name: str, result: object = None) -> Plant:
    """Return a patch that makes a function do nothing except return `result`."""
    return lambda patch: patch.setattr(owner, name, lambda *_, **__: result)


def wrap(owner: object, name: str) -> Callable[[Callable[..., Any]], Plant]:
    """Return a decorator that turns a wrapper function into a patch for `owner.name`.

    The wrapper receives the original function as its first argument.
    """

    def plant(wrapper: Callable[..., Any], patch: pytest.MonkeyPatch) -> None:
        original = getattr(owner, name)
        patch.setattr(owner, name, lambda *args, **named: wrapper(original, *args, **named))

    return lambda wrapper: partial(plant, wrapper)


@wrap(ending, "_is_new_end_v2")
def ignore_the_epoch_of_end_txn(original: Any, transaction: Any, *args: Any) -> Any:
    return transaction.state == TransactionState.ONGOING or original(transaction, *args)


@wrap(ending, "_is_new_end_v2")
def ignore_the_client_version(original: Any, transaction: Any, *args: Any) -> Any:
    return original(transaction._replace(client_version=2), *args)


@wrap(initialization, "init_producer_id")
def abort_before_the_epoch_check(original: Any, state: Any, request: Any, *args: Any) -> None:
    known = state.transactions.get(request.transactional_id)
    if known and known.state == TransactionState.ONGOING:
        request = InitProducerIdRequest(
            transactional_id=request.transactional_id, transaction_timeout_ms=known.timeout_ms
        )
    original(state, request, *args)


@wrap(initialization, "_next_epoch")
def keep_the_epoch(original: Any, state: Any, name: str, transaction: Any, request: Any) -> Any:
    if transaction.producer_epoch >= 0 > request.producer_epoch:
        return transaction
    return original(state, name, transaction, request)


@wrap(ending, "markers_of")
def commit_every_transaction(original: Any, *args: Any) -> Any:
    return original(*args)._replace(is_commit=True)


@wrap(ending, "abort_timed_out")
def time_out_late(original: Any, state: Any, unended: Any, decision: Any, now: Any) -> None:
    original(state, unended, decision, now._replace(wall_ms=now.wall_ms - 400))


@wrap(TransactionCoordinatorShard, "on_loaded")
def forget_prepared_transactions(original: Any, shard: Any, now: Any) -> None:
    for name, transaction in shard.state.transactions.items():
        if transaction.is_ending:
            del shard._unfinished[name]
    original(shard, now)


@wrap(TransactionMarkerChannelManager, "_take_results")
def ignore_errors_of_markers(original: Any, manager: Any, pending: Any, codes: Any) -> None:
    original(manager, pending, dict.fromkeys(codes, 0))


@wrap(UnstableTransactions, "first_offset")
def be_stable_before_the_marker_is(original: Any, transactions: Any, high_watermark: int) -> Any:
    return original(transactions, 1 << 62)


@wrap(LogReader, "_aborted")
def omit_aborts_begun_earlier(original: Any, reader: Any, start: int, end: int) -> Any:
    found = yield from original(reader, start, end)
    return [each for each in found if each.first_offset >= start]


@wrap(ProducerStates, "load")
def forget_open_transactions(original: Any, producers: Any, *args: Any, **named: Any) -> Any:
    yield from original(producers, *args, **named)
    producers.transactions.clear()


@wrap(PendingOffsets, "end")
def keep_aborted_offsets(original: Any, offsets: Any, producer_id: int, *, committed: bool) -> Any:
    return original(offsets, producer_id, committed=True)


@wrap(LatestRecords, "finish")
def load_no_pending_offsets(original: Any, latest: Any) -> Any:
    latest._open.clear()
    return original(latest)


@wrap(modern_membership, "reconcile")
def assign_what_others_own(original: Any, *args: Any) -> Any:
    return original(*args[:-1], lambda topic_id, index: True)


@wrap(modern_membership, "reconcile")
def raise_in_a_handler(original: Any, *args: Any) -> Any:
    raise LookupError("planted")


@wrap(pending_assignment, "_successor")
def assign_to_former_members(original: Any, group: Any, former: Any) -> Any:
    return original(group, former) or former


@wrap(pending_assignment, "_intersection")
def record_no_losses_first(original: Any, former: Any, target: Any) -> Any:
    return former


def allow_more_partitions(topic: str) -> Plant:
    return lambda patch: patch.setattr(
        partitions,
        "INTERNAL_TOPICS",
        {name: key for name, key in INTERNAL_TOPICS.items() if name != topic},
    )


def mutant(
    plant: Plant, *guarantees: str, nodes: str = "1", faults: tuple[str, ...] = FAULTS
) -> Mutant:
    return Mutant(plant, partial(run_transactions, topology=nodes, faults=faults), guarantees)


GROWTH = ("grow internal topics",)

MUTANTS: dict[str, Mutant] = {
    "late v2 EndTxn ends the next transaction": mutant(ignore_the_epoch_of_end_txn, ATOMIC, FENCED),
    "InitProducerId keeps the epoch": mutant(keep_the_epoch, FENCED, ATOMIC),
    "InitProducerId aborts before it checks the epoch": mutant(
        abort_before_the_epoch_check, HARMLESS, faults=()
    ),
    "a zombie's EndTxn counts as a retry": mutant(ignore_the_client_version, HARMLESS, faults=()),
    "aborts written as commits": mutant(commit_every_transaction, ATOMIC),
    "timeouts 400 ms late": mutant(time_out_late, ADVANCES, faults=()),
    "new coordinator sends no markers": mutant(
        forget_prepared_transactions, ADVANCES, AVAILABLE, nodes="3", faults=("kill",)
    ),
    "refused markers not sent again": mutant(
        ignore_errors_of_markers, ADVANCES, ATOMIC, nodes="3", faults=("kill all", "isolate")
    ),
    "v1 writes not verified": mutant(
        replace(AddPartitionsToTxnManager, "_is_verification_enabled", False),
        ADVANCES,
        ATOMIC,
        faults=(),
    ),
    "open transactions count as stable": mutant(
        replace(UnstableTransactions, "first_offset"), ISOLATED
    ),
    "stable before the marker is replicated": mutant(
        be_stable_before_the_marker_is, ISOLATED, nodes="3"
    ),
    "aborts begun before the fetch offset omitted": mutant(omit_aborts_begun_earlier, ISOLATED),
    "open transactions forgotten at a restart": mutant(
        forget_open_transactions, ISOLATED, faults=("clean stop",)
    ),
    "aborted offsets take effect": mutant(keep_aborted_offsets, EXACTLY_ONCE),
    "unstable offsets returned": mutant(
        replace(PendingOffsets, "partitions", ()), group_checker.STABLE, faults=()
    ),
    "previous marker ends a v2 verification": mutant(
        replace(VerificationState, "outlives", False),
        UNDISTURBED,
        nodes="3",
        faults=("packet loss",),
    ),
    "pending offsets not loaded": mutant(load_no_pending_offsets, OFFSETS, faults=("kill",)),
    "offsets of zombies accepted": mutant(
        replace(transactional_commits, "check_commit"), group_checker.FENCED, faults=()
    ),
    "partition assigned before it is revoked": mutant(assign_what_others_own, ONE_OWNER),
    "stale assignment installed": mutant(assign_to_former_members, MEMBERS_ONLY),
    "gains recorded before losses": mutant(record_no_losses_first, DISJOINT_TARGETS),
    "a handler raises": mutant(raise_in_a_handler, NO_EXCEPTION),
    "no sessions after loading": mutant(
        replace(modern_timers, "watch_members"), AVAILABLE, faults=("kill",)
    ),
    "__consumer_offsets gets more partitions": mutant(
        allow_more_partitions(CONSUMER_OFFSETS_TOPIC), OFFSETS, ONE_OWNER, faults=GROWTH
    ),
    "__transaction_state gets more partitions": mutant(
        allow_more_partitions(TRANSACTION_STATE_TOPIC), REMEMBERED, faults=GROWTH
    ),
}
