"""Notes the settings with which a cluster is less safe than it is by default."""

from collections.abc import Iterator
from typing import NamedTuple

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import command, named
from minikafka.doctor.observations import ClusterState
from minikafka.server.settings.safeguards import (
    BROKER_FLUSH_COUNT,
    EMULATE_KAFKA,
    PAGE,
    TOPIC_FLUSH_COUNT,
    UNFLUSHED,
    Safeguard,
    flushes_late,
    is_on,
)


class _Described(NamedTuple):
    minikafka_emulate_kafka: bool
    originals: frozenset[str]


def has_safeguard(state: ClusterState, broker_id: int, safeguard: Safeguard) -> bool:
    """Return whether a broker's described configs show that it has a safeguard."""
    # For Kafka and earlier releases, this setting has no value.
    is_like_kafka = state.broker_configs.get(broker_id, {}).get(EMULATE_KAFKA) != "false"
    return is_on(safeguard, _Described(is_like_kafka, state.explicit))


def judge_safeguards(state: ClusterState) -> Iterator[Finding]:
    """Yield notes on brokers that emulate Kafka, and on brokers and topics that flush late."""
    brokers = dict(sorted(state.broker_configs.items()))
    emulating = [each for each in brokers if brokers[each].get(EMULATE_KAFKA) == "true"]
    if emulating:
        yield Finding(
            "emulates-kafka",
            f"{EMULATE_KAFKA} gives {named('broker', emulating)} Apache Kafka's defaults, which "
            "can lose records.",
            f"That is right for tests. Otherwise, remove the setting. See {PAGE}.",
            tuple(map(str, emulating)),
            is_note=True,
        )
    if weak := [each for each in brokers if flushes_late(brokers[each]) and each not in emulating]:
        yield Finding(
            "weak-flushing",
            f"{BROKER_FLUSH_COUNT} is above 1 on {named('broker', weak)}, so {UNFLUSHED}.",
            "Unless that is intended, set it to 1 in the file, and in any dynamic config.",
            tuple(map(str, weak)),
            is_note=True,
        )
    if topics := sorted(state.weakly_flushed):
        delete = command("configs", "alter", "topic", topics[0], "--delete", TOPIC_FLUSH_COUNT)
        yield Finding(
            "weak-flushing",
            f"{TOPIC_FLUSH_COUNT} is above 1 for {named('topic', topics)}, so {UNFLUSHED}, and "
            "consumers can then skip new ones.",
            f"Unless that is intended, delete the config, as in {delete}.",
            tuple(topics),
            is_note=True,
        )
