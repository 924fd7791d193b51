"""Looks up subjects, versions and schemas in the registry's state.

If something is not found, the functions raise the same error as Confluent's registry.
"""

from collections.abc import Mapping

from minikafka.registry.core.content import LATEST
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.records import Version
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import DEFAULT_CONTEXT, context_of, has_prefix


def subject_not_found(subject: str) -> RegistryError:
    return RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")


def schema_not_found(name: object = None) -> RegistryError:
    text = "Schema not found" if name is None else f"Schema {name} not found"
    return RegistryError(Code.SCHEMA_NOT_FOUND, text)


def subjects(state: RegistryState, prefix: str, *, deleted: bool = False) -> list[str]:
    """Return the sorted names of the subjects that match `prefix`.

    If `deleted` is true, soft-deleted subjects are included.
    """
    return sorted(
        subject
        for subject, numbered in state.subjects.items()
        if has_prefix(subject, prefix)
        and (deleted or not all(each.is_deleted for each in numbered.values()))
    )


def contexts(state: RegistryState) -> list[str]:
    """Return the names of the default schema context and of every context that contains a
    schema.
    """
    return sorted({DEFAULT_CONTEXT, *map(context_of, state.subjects)})


def versions(state: RegistryState, subject: str, *, deleted: bool = False) -> list[Version]:
    """Return the versions of a subject. Raises `SUBJECT_NOT_FOUND` if there are none."""
    found = state.versions(subject, deleted=deleted)
    if not found:
        raise subject_not_found(subject)
    return found


def version(state: RegistryState, subject: str, number: int, *, deleted: bool = False) -> Version:
    """Return a version of a subject. Raises `SUBJECT_NOT_FOUND` or `VERSION_NOT_FOUND`."""
    found = state.version(subject, number)
    if found is not None and (deleted or not found.is_deleted):
        return found
    latest = versions(state, subject, deleted=deleted)[-1]
    if number != LATEST:
        raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {number} not found.")
    return latest


def latest_with(
    state: RegistryState, subject: str, properties: Mapping[str, str], *, deleted: bool = False
) -> Version:
    """Return the latest version whose metadata has all of the given properties."""
    for each in reversed(versions(state, subject, deleted=deleted)):
        if properties.items() <= each.content.properties.items():
            return each
    raise schema_not_found()


def with_guid(state: RegistryState, guid: str) -> list[Version]:
    """Return the schema versions whose GUID is `guid`, from all schema contexts.

    Raises `SCHEMA_NOT_FOUND` if there are none.
    """
    found = state.with_guid(guid.lower()) or state.retired.with_guid(guid.lower())
    if not found:
        raise schema_not_found(guid)
    return found
