"""Bugs with which a change of leader or replica loses what Kafka loses."""

import pytest
from mutants.combined_mutants import mutant, never_doubt
from mutants.expiry_mutants import SAFEGUARDS, age_imports_by_their_timestamps

from minikafka.server.api.admin import records_deletion
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.partition import Partition
from minikafka.sim.combined.audit import NOT_DELETED
from minikafka.sim.combined.doubt import DOUBTS_A_DELETION
from minikafka.sim.combined.leader_changes import (
    HANDS_OVER,
    NOT_RENEWED,
    REFUSES_ACKS_1,
    REJOINS_WITHOUT,
    STAYS_DELETED,
)


def acknowledge_without_the_followers(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Partition, "delays_acks_1", lambda *_: False)


def renew_copies(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(PartitionLog, "backdate_copies", lambda *_: None)


def forget_eligible_replicas(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(records_deletion, "_unaware_candidates", lambda *_: [])


def delete_without_doubt(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(records_deletion, "_is_end_in_doubt", lambda *_: False)


def admit_with_deleted_records(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Partition, "deleted_below", property(lambda _: 0, lambda *_: None))


MUTANTS = {
    "replica rejoins with deleted records": mutant(
        admit_with_deleted_records, SAFEGUARDS, REJOINS_WITHOUT, topology="3"
    ),
    "deletion ignores an eligible replica": mutant(
        forget_eligible_replicas, SAFEGUARDS, STAYS_DELETED, topology="3"
    ),
    "short retention ignores arrivals": mutant(
        age_imports_by_their_timestamps,
        "writer, auditor, old timestamps, retention, fsync",
        NOT_DELETED,
    ),
    "move renews the retention": mutant(renew_copies, SAFEGUARDS, NOT_RENEWED, topology="3"),
    "handover loses acks=1": mutant(
        acknowledge_without_the_followers, SAFEGUARDS, HANDS_OVER, topology="3"
    ),
    "isolated leader acknowledges acks=1": mutant(
        never_doubt, SAFEGUARDS, REFUSES_ACKS_1, topology="3"
    ),
    "isolated leader calls a deletion out of range": mutant(
        delete_without_doubt, "isolated leader", DOUBTS_A_DELETION, topology="3"
    ),
}
