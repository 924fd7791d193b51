"""Confluent's three strategies for naming the subject of a schema, and helpers for contexts.

A context is a separate namespace within a registry, with its own schema ids. A subject outside the
default context is written `:.context:subject`.
"""

import re
from collections.abc import Callable

from minikafka_client.errors import ConfigError
from minikafka_client.serialization.interfaces import SerializationContext

type SubjectNameStrategy = Callable[[SerializationContext, str | None], str]
"""A function that takes the serialization context and the record name, and returns the subject. The
record name is the full name of an Avro or Protobuf type, the title of a JSON schema, or None.
"""


def topic_name_strategy(context: SerializationContext, record_name: str | None) -> str:
    """Return a subject such as `orders-value`, which allows one record type per topic.

    Args:
        context: The topic and the field.
        record_name: Ignored by this strategy.
    """
    return f"{context.topic}-{context.field}"


def record_name_strategy(context: SerializationContext, record_name: str | None) -> str:
    """Return a subject such as `shop.Order`, which all topics share for that record type.

    Args:
        context: Ignored by this strategy.
        record_name: The full name of the type, or the title of a JSON schema.

    Raises:
        ConfigError: The schema has no name or title.
    """
    if not record_name:
        raise ConfigError("this subject_name_strategy needs a schema with a name or title")
    return record_name


def topic_record_name_strategy(context: SerializationContext, record_name: str | None) -> str:
    """Return a subject such as `orders-shop.Order`, which allows several types per topic.

    Args:
        context: The topic and the field.
        record_name: The full name of the type, or the title of a JSON schema.

    Raises:
        ConfigError: The schema has no name or title.
    """
    return f"{context.topic}-{record_name_strategy(context, record_name)}"


def checked_subject(subject: str) -> str:
    """Return `subject`. Raise ConfigError if a URL with it would address the whole registry."""
    if subject in ("", ".", ".."):
        raise ConfigError(f"{subject!r} is not a valid subject name")
    return subject


def context_of(subject: str | None) -> str:
    """Return the `:.context:` prefix of a schema registry subject, or an empty string if the
    subject names no context (namespace). The prefix `:.:` names the default context.
    """
    found = re.match(r":\.[^:]*:", subject or "")
    return found[0] if found else ""


def qualified(subject: str, referrer: str | None) -> str:
    """Return `subject` with the schema registry context (namespace) prefix of the subject
    `referrer`.

    A subject that already has a context prefix is returned unchanged.
    """
    return subject if context_of(subject) else context_of(referrer) + subject
