"""Confluent's three strategies for the subject under which a schema is registered, and contexts.

A context is a registry within the registry, with schema ids of its own. A subject outside the
default one is written `:.context:subject`.
"""

import re
from collections.abc import Callable
from typing import TypeAlias

from minikafka_client.errors import ConfigError
from minikafka_client.serialization.interfaces import SerializationContext

SubjectNameStrategy: TypeAlias = Callable[[SerializationContext, str | None], str]
"""Is given the record name: the full name of an Avro or Protobuf type, or a JSON schema's title."""


def topic_name_strategy(context: SerializationContext, record_name: str | None) -> str:
    """`orders-value` or `orders-key`: one type for each topic."""
    return f"{context.topic}-{context.field}"


def record_name_strategy(context: SerializationContext, record_name: str | None) -> str:
    """`shop.Order`: a type evolves in the same way in all topics."""
    if not record_name:
        raise ConfigError("this subject_name_strategy needs a schema with a name or title")
    return record_name


def topic_record_name_strategy(context: SerializationContext, record_name: str | None) -> str:
    """`orders-shop.Order`: several types for each topic."""
    return f"{context.topic}-{record_name_strategy(context, record_name)}"


def context_of(subject: str | None) -> str:
    """The prefix `:.context:` of a subject; empty for the default context."""
    found = re.match(r":\.[^:]+:", subject or "")
    return found[0] if found else ""


def qualified(subject: str, referrer: str | None) -> str:
    """A referenced subject, which lies in its referrer's context unless it names another."""
    return subject if context_of(subject) else context_of(referrer) + subject.removeprefix(":.:")
