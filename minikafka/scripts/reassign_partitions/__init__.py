"""`kafka-reassign-partitions`, which moves replicas between brokers and log directories."""

from minikafka.scripts.reassign_partitions.command import run

__all__ = ["run"]
