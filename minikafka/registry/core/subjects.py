"""Parses and validates the names of subjects and schema contexts.

A context is a group of subjects that has its own sequence of schema ids. The subject `orders` in
the context `.eu` is written as `:.eu:orders`, and `:.eu:` stands for that context as a whole.
Subjects in the default context, `.`, have no prefix.
"""

import re
from typing import Final

from minikafka.registry.core.errors import Code, RegistryError

DEFAULT_CONTEXT: Final = "."
ALL_CONTEXTS: Final = ":*:"
GLOBAL: Final = ""
"""The scope of the config and the mode that apply to the whole registry."""

_CONTEXT: Final = re.compile(r"\.[\w.-]{0,254}", re.ASCII)
_CONTROL_CHARACTER: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")


def split(subject: str) -> tuple[str, str]:
    """Split a subject such as `:.eu:orders` into its schema context `.eu` and its name `orders`."""
    if not subject.startswith(":."):
        return DEFAULT_CONTEXT, subject
    context, _, name = subject[1:].partition(":")
    return context, name


def context_of(subject: str) -> str:
    return split(subject)[0]


def context_named(name: str) -> str:
    """Normalize the name of a schema context. For example, `eu`, `.eu` and `:.eu:` all become
    `.eu`.
    """
    return "." + name.strip(":").removeprefix(".")


def qualified(subject: str, context: str = DEFAULT_CONTEXT) -> str:
    """Return the full name under which a subject is stored, such as `:.eu:orders`.

    If `subject` has no context prefix, it is placed in `context`. Names in the default context have
    no prefix.
    """
    if subject.startswith(":."):
        context, subject = split(subject)
    return subject if context == DEFAULT_CONTEXT else f":{context}:{subject}"


def scopes_of(subject: str) -> list[str]:
    """Return the names under which a subject's config and mode are looked up, in order of
    precedence: the subject itself, its schema context, `GLOBAL`, and Confluent's global context.
    """
    return list(dict.fromkeys([subject, qualified("", context_of(subject)), GLOBAL, ":.__GLOBAL:"]))


def is_in_scope(subject: str, scope: str) -> bool:
    """Return whether `scope` names either `subject` itself or the schema context that contains
    it.
    """
    return scope in (subject, qualified("", context_of(subject)))


def has_prefix(subject: str, prefix: str) -> bool:
    """Return whether a subject matches a prefix such as `:.eu:ord`.

    To match that prefix, the subject must be in the schema context `.eu`, and its name must start
    with `ord`. A prefix that starts with `:*:` applies to every context.
    """
    context, name = split(subject)
    if prefix.startswith(ALL_CONTEXTS):
        return name.startswith(prefix.removeprefix(ALL_CONTEXTS))
    wanted_context, start = split(prefix)
    return context == wanted_context and name.startswith(start)


def require_valid(subject: str, *, may_be_context: bool = False) -> None:
    """Raise `INVALID_SUBJECT` if `subject` is not a valid subject name.

    If `may_be_context` is true, the name of a whole schema context or of the whole registry is
    valid too.
    """
    context, name = split(subject)
    if not _CONTEXT.fullmatch(context):
        reason = "a context consists of up to 255 letters, digits, dots, hyphens and underscores"
    elif _CONTROL_CHARACTER.search(name):
        reason = "it contains a control character"
    elif name.startswith((ALL_CONTEXTS, ":.")):
        reason = "it must name at most one context"
    elif not name and not may_be_context:
        reason = "its name is empty"
    else:
        return
    text = f"The specified subject '{subject}' is not valid: {reason}."
    raise RegistryError(Code.INVALID_SUBJECT, text)
