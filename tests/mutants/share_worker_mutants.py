"""Bugs to plant in `ShareService` and `ShareConsumer`, each with the check that finds it."""

from math import inf
from typing import Any, NamedTuple

import pytest
from mutants.mutant import Plant
from simulation.sdk.share_workers.scenario import BOUNDED, NONE_LOST, ONCE, PROMPT, SOUND, SURVIVES

from minikafka_client.service import queue_workers
from minikafka_client.service.deliveries import DeliveryBudget, Isolation, Stage
from minikafka_client.service.outages import LastAttempts, Slowdown
from minikafka_client.service.queue_workers import QueueWorkers
from minikafka_client.share import locks, worker
from minikafka_client.share.holdings import Holdings
from minikafka_client.share.runtime import ShareRuntime
from minikafka_client.share.turns import FetchTurns


class WorkerMutant(NamedTuple):
    plant: Plant
    trouble: str
    symptom: str


def call_the_handler_in_every_delivery(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(DeliveryBudget, "is_exhausted", lambda *_: False)


def run_suspects_together(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Isolation, "plan", lambda _, records, budget: [Stage(records, False)])


def keep_full_speed(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Slowdown, "is_active", False)
    patch.setattr(LastAttempts, "wait_s", lambda *_: 0)


def release_unreadable_records(patch: pytest.MonkeyPatch) -> None:
    def keeps(workers: Any, record: Any) -> bool:
        if record.value is None:
            workers.consumer.release(record)
        return record.value is not None

    patch.setattr(QueueWorkers, "_keeps", keeps)


def acknowledge_by_offset(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Holdings, "find", lambda holdings, record: holdings._held.get(record[:3]))


def stay_in_the_group(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(ShareRuntime, "stop", lambda runtime, drain: runtime.reader.stop(drain=drain))


def ask_all_leaders(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(FetchTurns, "claim", lambda *_: True)
    patch.setattr(FetchTurns, "longest_wait_s", lambda _: inf)


def never_retry(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(locks, "is_transient", lambda _: False)


def send_stale_locks_along(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(locks, "_NOT_HELD", ())
    patch.setattr(ShareRuntime, "_has_moved", lambda *_: False)


def stop_at_server_errors(patch: pytest.MonkeyPatch) -> None:
    for module in (worker, queue_workers):
        patch.setattr(module, "is_transient", lambda error: error.retriable)


MUTANTS = {
    "no reserved delivery": WorkerMutant(
        call_the_handler_in_every_delivery, "crashing job", NONE_LOST
    ),
    "suspects run together": WorkerMutant(run_suspects_together, "crashing job", SOUND),
    "full speed in an outage": WorkerMutant(keep_full_speed, "outage", SOUND),
    "unreadable records released": WorkerMutant(
        release_unreadable_records, "unreadable batch", NONE_LOST
    ),
    "acknowledged by offset": WorkerMutant(acknowledge_by_offset, "recreation", NONE_LOST),
    "partitions kept while draining": WorkerMutant(stay_in_the_group, "drain", PROMPT),
    "a job from each leader": WorkerMutant(ask_all_leaders, "calm cluster", BOUNDED),
    "acknowledgements never retried": WorkerMutant(never_retry, "errors", ONCE),
    "a server error is fatal": WorkerMutant(stop_at_server_errors, "errors", SURVIVES),
}
