"""The faults that a client's defaults cause in a procedure, whatever the broker does.

A weakness covers one kind of fault, of the named clients and in the named procedures. The SDK has
none, and only kafka-go may lose an acknowledged record. `docs/reference/guarantees.md` has the
settings that prevent the losses.
"""

import re
from collections.abc import Collection
from typing import NamedTuple

from operating.everyday import audit
from operating.everyday.audit import Outcome
from operating.everyday.load import KAFKA_GO_WITH_ACKS
from operating.everyday.procedures import (
    PROCEDURES,
    Procedure,
    adding_a_broker,
    adding_partitions,
    restarting_a_service,
    rolling_restart,
)


class Weakness(NamedTuple):
    cause: str
    fault: str
    """A regular expression for the whole text of a fault."""
    clients: Collection[str]
    procedures: Collection[Procedure]

    def rate_in(self, outcome: Outcome) -> float:
        """Return the faults per delivered record, because a slower run sends more records."""
        counts = (count for fault, count in outcome.faults.items() if self.explains(fault))
        return sum(counts) / outcome.delivered_count

    def explains(self, fault: str) -> bool:
        return re.fullmatch(self.fault, fault) is not None


_MOVING_LEADERS = (rolling_restart, adding_a_broker)
_RESTARTING_CONSUMERS = (adding_partitions, restarting_a_service)
_KAFKA_GO = ("kafka-go", KAFKA_GO_WITH_ACKS)
_PLATFORMATIC = "@platformatic/kafka"

WEAKNESSES = (
    Weakness(
        "With `acks=0`, the producer keeps sending to a former leader.",
        audit.LOST,
        ["kafka-go"],
        _MOVING_LEADERS,
    ),
    Weakness(
        "Without idempotence, the producer repeats a request that the former leader has stored.",
        audit.STORED_TWICE,
        ["confluent-kafka", "aiokafka", "sarama", KAFKA_GO_WITH_ACKS, "kafkajs", _PLATFORMATIC],
        _MOVING_LEADERS,
    ),
    Weakness(
        "Without idempotence, a later request can pass one that the producer must repeat.",
        audit.OVERTAKEN,
        ["confluent-kafka"],
        _MOVING_LEADERS,
    ),
    Weakness(
        "Each send is a call of its own, and the library keeps no order among concurrent calls.",
        audit.OVERTAKEN,
        ["sarama", *_KAFKA_GO, "kafkajs", _PLATFORMATIC],
        PROCEDURES,
    ),
    Weakness(
        "The consumer starts at the end of a partition that has no committed offset.",
        audit.SKIPPED_FIRST,
        ["java", "confluent-kafka", "aiokafka", "kafka-python", "sarama", "kafkajs", _PLATFORMATIC],
        [adding_partitions],
    ),
    Weakness(
        "A new consumer ignores the committed offsets, and starts at the end.",
        audit.SKIPPED_BETWEEN,
        [_PLATFORMATIC],
        _RESTARTING_CONSUMERS,
    ),
    Weakness(
        "A consumer that takes over a partition ignores what its last owner has committed.",
        audit.READ_BY_TWO,
        [_PLATFORMATIC],
        [restarting_a_service],
    ),
    Weakness(
        "The consumer joins its group again if the coordinator moves, and repeats what it could "
        "not commit.",
        audit.READ_TWICE,
        [*_KAFKA_GO, "kafkajs"],
        _MOVING_LEADERS,
    ),
    Weakness(
        "A rebalance does not wait for the commit of the records that the program has in hand.",
        f"{audit.READ_TWICE}|{audit.READ_BY_TWO}",
        _KAFKA_GO,
        [restarting_a_service],
    ),
    Weakness(
        "A commit fails instead of looking for the new coordinator.",
        audit.CONSUMER_ERROR + r"(\[16\] Not Coordinator .*|EOF|.* closed network connection)",
        _KAFKA_GO,
        _MOVING_LEADERS,
    ),
    Weakness(
        "The consumer uses up its retries while the coordinator moves, and restarts itself.",
        audit.CONSUMER_ERROR + r"KafkaJSNumberOfRetriesExceeded: "
        r"(.* coordinator .*|Broker \d+ not found in the cached metadata)",
        ["kafkajs"],
        _MOVING_LEADERS,
    ),
)


def _weaknesses_of(client: str, procedure: Procedure) -> list[Weakness]:
    return [each for each in WEAKNESSES if client in each.clients and procedure in each.procedures]


def unexplained(outcome: Outcome, procedure: Procedure, client: str) -> list[str]:
    known = _weaknesses_of(client, procedure)
    return [fault for fault in outcome.faults if not any(each.explains(fault) for each in known)]


def worsened(now: Outcome, before: Outcome, procedure: Procedure, client: str) -> list[str]:
    """Return the causes of the weaknesses that now affect many more records.

    The rates depend on the timing, so the margin is wide: the earlier rate again, and a quarter of
    all records.
    """
    return [
        each.cause
        for each in _weaknesses_of(client, procedure)
        if each.rate_in(now) > 2 * each.rate_in(before) + 1 / 4
    ]
