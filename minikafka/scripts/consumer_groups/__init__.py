"""`kafka-consumer-groups`, which lists, describes and deletes groups, and resets their offsets."""

from minikafka.scripts.consumer_groups.command import run

__all__ = ["run"]
