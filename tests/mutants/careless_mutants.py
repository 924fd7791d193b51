"""Bugs that harm only clients which send no leader epochs or reuse sequence numbers."""

from typing import Any

import pytest
from mutants.combined_mutants import mutant
from mutants.mutant import Mutant

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.slices import Steps
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.replication.fetch import delayed_fetch, reading
from minikafka.sim.combined.careless import IN_RANGE, IN_SEQUENCE, WHOLE_LOG
from minikafka.sim.combined.ledger import ACKNOWLEDGED


def enforce_lowest_sequence(patch: pytest.MonkeyPatch) -> None:
    check = ProducerStates.check_transaction

    def check_known_producers_too(self: ProducerStates, header: Any, verified: Any) -> None:
        check(self, header, verified)
        is_first = not self.is_in_transaction(header.producer_id, header.producer_epoch)
        if is_first and header.base_sequence > verified.lowest_sequence:
            raise KafkaError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)

    patch.setattr(ProducerStates, "check_transaction", check_known_producers_too)


def accept_duplicates_of_aborted_batches(patch: pytest.MonkeyPatch) -> None:
    def was_committed(*_: Any) -> Steps[bool]:
        yield from ()
        return True

    patch.setattr(LogReader, "was_committed", was_committed)


def let_stale_followers_answer(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(reading, "_may_follower_answer", lambda *_: True)


def let_followers_judge_epochs(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        reading, "_is_last_epoch_plausible", lambda *fetch: not reading._diverging(*fetch)
    )


def report_the_lagging_end(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(delayed_fetch, "as_reported", lambda read, *_: read)


MUTANTS: dict[str, Mutant] = {
    "late duplicate blocks the next batch": mutant(
        enforce_lowest_sequence, "careless transactor", IN_SEQUENCE
    ),
    "batch is a duplicate of an aborted one": mutant(
        accept_duplicates_of_aborted_batches, "careless transactor", ACKNOWLEDGED
    ),
    "stale follower answers out of range": mutant(
        let_stale_followers_answer, "careless reader, reassign", IN_RANGE, topology="1+3"
    ),
    "follower refuses the current epoch": mutant(
        let_followers_judge_epochs, "careless reader, rolling restart", IN_RANGE, topology="1+3"
    ),
    "new leader reports an early end": mutant(
        report_the_lagging_end, "careless reader, kill all", WHOLE_LOG, topology="1+3"
    ),
}
