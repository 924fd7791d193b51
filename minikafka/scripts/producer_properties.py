"""Converts the properties of Kafka's Java producer to arguments for the SDK's producer."""

from collections.abc import Mapping
from itertools import count
from typing import Final

from minikafka.cli.connecting.client_configs import PRODUCER, Arguments
from minikafka.cli.terminal.output import print_message
from minikafka.runtime.entropy import random_source
from minikafka.scripts.connecting import Table, client_arguments
from minikafka.scripts.java import is_true, log_error
from minikafka_client import ClientError, Partitioner

MAX_BLOCK_MS: Final = 60_000
_PACKAGE: Final = "org.apache.kafka.clients.producer."
_STICKY_RECORDS: Final = 1_000
"""Kafka's sticky partitioner counts bytes, but a partitioner function does not see their number."""


def _in_turn(run_length: int, first: int = 0) -> Partitioner:
    """Return a partitioner that gives each available partition `run_length` records in turn."""
    numbers = count(first * run_length)

    def choose(key: bytes | None, partitions: list[int], available: list[int]) -> int:
        candidates = available or partitions
        return candidates[next(numbers) // run_length % len(candidates)]

    return choose


def _sticky() -> Partitioner:
    return _in_turn(_STICKY_RECORDS, random_source().getrandbits(31))


def _partitioner(java_class: str) -> Partitioner | None:
    match java_class.strip().removeprefix(_PACKAGE):
        case "RoundRobinPartitioner":
            return _in_turn(1)
        case "UniformStickyPartitioner":
            return _sticky()
        case "internals.DefaultPartitioner" | "":
            return None
        case _:
            print_message(
                f"minikafka: the property partitioner.class is ignored, because {java_class} needs "
                "Java; the default partitioner may choose other partitions"
            )
            return None


PROPERTIES: Final[Table] = {
    **PRODUCER,
    "partitioner.class": ("partitioner", _partitioner),
    "partitioner.ignore.keys": ("ignores_keys", is_true),
}


def producer_arguments(
    file: str | None, properties: Mapping[str, str], table: Table = PROPERTIES
) -> Arguments:
    """Return the SDK's arguments for the settings in a file, overridden by `properties`."""
    found = client_arguments(file, table, properties)
    if found.pop("ignores_keys", False) and found.get("partitioner") is None:
        found["partitioner"] = _sticky()
    if found.get("compression") == "none":
        del found["compression"]
    if found.get("batch_bytes") == 0:  # In Java, this turns batching off.
        found["batch_bytes"] = 1
    return found


def log_failure(topic: str, partition: int, record_count: int, error: ClientError) -> None:
    """Report records that were not delivered. This is the producer's `on_failure` argument."""
    log_error(error, f"Error when sending message to topic {topic} ({record_count} not sent): ")
