"""The names of subjects and contexts.

A context is a group of subjects with ids of its own. The subject `orders` of the context `.eu` is
called `:.eu:orders`, and `:.eu:` stands for that context as a whole. Subjects of the default
context `.` have no prefix.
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
    """Return the context of a subject and its name within that context."""
    if not subject.startswith(":."):
        return DEFAULT_CONTEXT, subject
    context, _, name = subject[1:].partition(":")
    return context, name


def context_of(subject: str) -> str:
    return split(subject)[0]


def context_named(name: str) -> str:
    """Return the context that a client means by `eu`, `.eu` or `:.eu:`."""
    return "." + name.strip(":").removeprefix(".")


def qualified(subject: str, context: str = DEFAULT_CONTEXT) -> str:
    """Return the name under which a subject is stored. `context` applies if it names none."""
    if subject.startswith(":."):
        context, subject = split(subject)
    return subject if context == DEFAULT_CONTEXT else f":{context}:{subject}"


def scopes_of(subject: str) -> list[str]:
    """Return the scopes whose config and mode apply to a subject, the most specific one first."""
    return list(dict.fromkeys([subject, qualified("", context_of(subject)), GLOBAL]))


def is_in_scope(subject: str, scope: str) -> bool:
    """Return whether `scope` is the subject itself or the subject's context."""
    return scope in (subject, qualified("", context_of(subject)))


def has_prefix(subject: str, prefix: str) -> bool:
    """Return whether a subject is in the context of `prefix` and starts with the rest of it."""
    context, name = split(subject)
    if prefix.startswith(ALL_CONTEXTS):
        return name.startswith(prefix.removeprefix(ALL_CONTEXTS))
    wanted_context, start = split(prefix)
    return context == wanted_context and name.startswith(start)


def require_valid(subject: str, *, may_be_context: bool = False) -> None:
    """Raise `INVALID_SUBJECT` unless records may be written for this subject."""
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
