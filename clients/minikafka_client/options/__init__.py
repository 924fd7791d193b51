"""Accepts the option names of other Kafka clients. See docs/reference/client-names.md."""

from minikafka_client.options.constructor import accepts_aliases

__all__ = ["accepts_aliases"]
