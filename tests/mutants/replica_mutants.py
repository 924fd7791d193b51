"""Bugs with which a change of leader or replica loses what Kafka loses."""

import pytest
from mutants.combined_mutants import mutant, never_doubt
from mutants.expiry_mutants import SAFEGUARDS

from minikafka.server.replication.partition import Partition
from minikafka.sim.combined.leader_changes import HANDS_OVER, REFUSES_ACKS_1


def acknowledge_without_the_followers(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Partition, "delays_acks_1", lambda *_: False)


MUTANTS = {
    "handover loses acks=1": mutant(
        acknowledge_without_the_followers, SAFEGUARDS, HANDS_OVER, topology="3"
    ),
    "isolated leader acknowledges acks=1": mutant(
        never_doubt, SAFEGUARDS, REFUSES_ACKS_1, topology="3"
    ),
}
