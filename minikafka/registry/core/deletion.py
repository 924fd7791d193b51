"""Deletes schema versions, subjects and contexts.

A version or a subject must be soft-deleted before it can be deleted permanently.
"""

from collections.abc import Sequence

from minikafka.registry.core import queries
from minikafka.registry.core.content import LATEST
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.records import (
    Decision,
    DeleteSubject,
    Record,
    RemoveVersion,
    SetConfig,
    SetMode,
    Version,
)
from minikafka.registry.core.settings import require_writable
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import GLOBAL, qualified


def delete_version(
    state: RegistryState, subject: str, number: int, *, permanent: bool
) -> Decision[int]:
    """Delete a version of a subject and return its number."""
    found = queries.version(state, subject, number, deleted=permanent or number != LATEST)
    require_writable(state, subject)
    name = f"Subject '{subject}' Version {found.version}"
    if permanent and not found.is_deleted:
        text = f"{name} was not deleted first before being permanently deleted"
        raise RegistryError(Code.VERSION_NOT_SOFT_DELETED, text)
    if found.is_deleted and not permanent:
        text = f"{name} was soft deleted. Set permanent=true to delete permanently"
        raise RegistryError(Code.VERSION_SOFT_DELETED, text)
    _require_unreferenced(state, [found], permanent=permanent)
    record = RemoveVersion(subject, found.version) if permanent else found._replace(is_deleted=True)
    return Decision([record], found.version)


def delete_subject(state: RegistryState, subject: str, *, permanent: bool) -> Decision[list[int]]:
    """Delete a subject, including its subject-level config and mode.

    The result is the list of deleted version numbers.
    """
    every, live = queries.versions(state, subject, deleted=True), state.versions(subject)
    require_writable(state, subject)
    if permanent and live:
        text = f"Subject '{subject}' was not deleted first before being permanently deleted"
        raise RegistryError(Code.SUBJECT_NOT_SOFT_DELETED, text)
    if not permanent and not live:
        text = f"Subject '{subject}' was soft deleted. Set permanent=true to delete permanently"
        raise RegistryError(Code.SUBJECT_SOFT_DELETED, text)
    leaving = every if permanent else live
    _require_unreferenced(state, leaving, permanent=permanent)
    records: list[Record] = []
    if permanent:
        records += [RemoveVersion(subject, each.version) for each in leaving]
    else:
        # This covers the earlier deletions too, because compaction keeps only the last one.
        records.append(DeleteSubject(subject, every[-1].version))
    if subject in state.configs:
        records.append(SetConfig(subject, None))
    if subject in state.modes:
        records.append(SetMode(subject, None))
    return Decision(records, [each.version for each in leaving])


def delete_context(state: RegistryState, context: str) -> Decision[None]:
    """Delete a schema context by removing its config and its mode.

    Raises `CONTEXT_NOT_EMPTY` if the context still contains any schema version.
    """
    scope = qualified("", context)
    if state.in_scope(scope):
        text = f"The context '{context}' is not empty. Delete its subjects permanently first."
        raise RegistryError(Code.CONTEXT_NOT_EMPTY, text)
    records: list[Record] = []
    if scope != GLOBAL:
        require_writable(state, scope)
        records += [SetConfig(scope, None)] if scope in state.configs else []
        records += [SetMode(scope, None)] if scope in state.modes else []
    return Decision(records, None)


def _require_unreferenced(
    state: RegistryState, leaving: Sequence[Version], *, permanent: bool
) -> None:
    """Raise `REFERENCE_EXISTS` if another schema version refers to a version in `leaving`.

    `leaving` lists the versions that are about to be deleted, and references among them are
    ignored. A reference from a soft-deleted schema prevents only a permanent deletion, because that
    schema can still be looked up by its id.
    """
    keys = {(each.subject, each.version) for each in leaving}
    for each in leaving:
        for user in state.referring_to(each):
            if (user.subject, user.version) not in keys and (permanent or not user.is_deleted):
                raise RegistryError(
                    Code.REFERENCE_EXISTS,
                    f"One or more references exist to the schema with subject '{each.subject}' and "
                    f"version {each.version}, such as from version {user.version} of "
                    f"'{user.subject}'.",
                )
