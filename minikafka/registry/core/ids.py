"""Decides which schema an id stands for, and whether an id has several schemas.

Each schema context counts its ids from 1, so an id means nothing without a context. Within a
context, this registry never gives an id to a second schema, but records that were copied into its
topic can.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from minikafka.registry.core.analysis import Analyses, Meaning
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.queries import schema_not_found
from minikafka.registry.core.records import Version
from minikafka.registry.core.references import source_of
from minikafka.registry.core.settings import resolve_alias
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import DEFAULT_CONTEXT, context_of, qualified, split

_VERSIONS_NAMED: Final = 5


class Candidate(NamedTuple):
    """The versions that have an id in one context. `own` are those of the requested subject."""

    versions: list[Version]
    own: list[Version]


def differ(state: RegistryState, analyses: Analyses, versions: Sequence[Version]) -> bool:
    """Return whether the versions have more than one schema.

    This is the only test for a conflict. It compares the parsed schemas and what their references
    point to, because registries print one schema in different ways.
    """
    spellings = {(context_of(each.subject), each.content.bare): each for each in versions}
    if len(spellings) < 2:
        return False
    return len({_meaning(state, analyses, each) for each in spellings.values()}) > 1


def _meaning(state: RegistryState, analyses: Analyses, version: Version) -> object:
    with suppress(RegistryError):  # A referenced version may be missing.
        return analyses.result(Meaning(source_of(state, version.subject, version.content)))
    return version.content.bare


def conflict(
    state: RegistryState, analyses: Analyses, context: str, schema_id: int
) -> RegistryError | None:
    """Return an error that says how to repair an id with several schemas, or None if it has one."""
    versions = state.with_id(context, schema_id)
    if not differ(state, analyses, versions):
        return None
    examples = {each.content.bare: each for each in sorted(versions, key=lambda each: each[:2])}
    named = [f"version {each.version} of '{each.subject}'" for each in examples.values()]
    return RegistryError(
        Code.NOT_PERMITTED,
        f"Schema id {schema_id} has different schemas in context '{context}', such as "
        f"{' and '.join(named[:_VERSIONS_NAMED])}. To repair it, permanently delete the versions "
        "that should not have this id, with the options --version and --permanent of "
        "`minikafka schemas delete`, and register their schemas again.",
    )


def candidates(
    state: RegistryState, schema_id: int, subject: str, *, is_final: bool
) -> list[Candidate]:
    """Return the contexts in which a client may mean an id, the preferred one first.

    If `is_final` is true, the client has named a context, and no other is searched. Otherwise, it
    has probably derived `subject` from a topic's name. The contexts in which that subject has the
    id then come first, beginning with the default context. The default context's id comes last if
    only other subjects have it.

    Raises `SCHEMA_NOT_FOUND` if there is no candidate.
    """
    subjects = _readings(state, subject, is_final=is_final)
    found = []
    for context in dict.fromkeys(map(context_of, subjects)):
        versions = state.with_id(context, schema_id) or state.retired.with_id(context, schema_id)
        own = [each for each in versions if each.subject in subjects]
        if own or (versions and context == context_of(subjects[0])):
            found.append(Candidate(versions, own))
    if not found:
        raise schema_not_found(schema_id)
    return sorted(found, key=lambda each: not each.own)


def version_of(state: RegistryState, analyses: Analyses, candidate: Candidate) -> Version:
    """Return a version with the schema that an id stands for in the candidate's context.

    If the id has several schemas there, the requested subject decides. Raises `NOT_PERMITTED` if
    that subject has none or several of them.
    """
    last = candidate.versions[-1]
    error = conflict(state, analyses, context_of(last.subject), last.id)
    if error is None:
        return last
    if not candidate.own or differ(state, analyses, candidate.own):
        raise error
    return candidate.own[-1]


def preferred(
    state: RegistryState, versions: Sequence[Version], subject: str, *, is_final: bool
) -> Version:
    """Choose among the versions that have one GUID, in the same order as for an id.

    They have the same text, but its references can point to other schemas in each context.
    """
    subjects = _readings(state, subject, is_final=is_final)
    own = (each for name in subjects for each in versions if each.subject == name)
    near = (each for each in reversed(versions) if context_of(each.subject) == context_of(subject))
    return next(own, None) or next(near, versions[-1])


def _readings(state: RegistryState, subject: str, *, is_final: bool) -> list[str]:
    """Return the stored subjects that a client may mean by `subject`, the preferred one first."""
    target = resolve_alias(state, subject)
    context, name = split(target)
    if is_final or not name or context != DEFAULT_CONTEXT:
        return [target]
    others = sorted(state.highest_ids.keys() - {DEFAULT_CONTEXT})
    names = dict.fromkeys([split(subject)[1], name])
    return [target, *(resolve_alias(state, qualified(n, each)) for each in others for n in names)]
