"""Resolves the references of a schema, and collects the referenced schemas for the parser."""

from collections.abc import Iterable
from typing import NamedTuple

from minikafka.registry.core.content import LATEST, Content, Reference
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.records import Version
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import context_of, qualified
from minikafka.registry.formats.limits import MAX_DEPENDENCY_COUNT
from minikafka.registry.formats.schema import Dependency


class Source(NamedTuple):
    """The input for parsing a schema: its type, its text and the schemas that it depends on."""

    schema_type: str
    text: str
    dependencies: tuple[Dependency, ...]


def referenced(
    state: RegistryState, subject: str, reference: Reference, *, deleted: bool = True
) -> Version:
    """Return the schema version that `reference` points to.

    `subject` is the subject of the referring schema, and supplies the schema context if the
    reference names none. Raises `INVALID_SCHEMA` if the version does not exist.
    """
    target = qualified(reference.subject, context_of(subject))
    if retired := state.retired.target(target, reference.version):
        return retired
    if reference.version == LATEST:
        found = next(reversed(state.versions(target)), None)
    else:
        found = state.version(target, reference.version)
    if found is None or (found.is_deleted and not deleted):
        raise RegistryError(
            Code.INVALID_SCHEMA,
            f'Invalid schema: No schema reference found for subject "{reference.subject}" and '
            f"version {reference.version}",
        )
    return found


def pinned(
    state: RegistryState, subject: str, references: Iterable[Reference]
) -> tuple[Reference, ...]:
    """Return `references` with each `LATEST` replaced by the current version number.

    This keeps a stored schema from changing when a subject that it refers to gets a new version.
    """
    return tuple(
        each._replace(version=referenced(state, subject, each).version) for each in references
    )


def relative(subject: str, references: Iterable[Reference]) -> tuple[Reference, ...]:
    """Return `references` without the prefixes that name the schema context of `subject`."""
    prefix = f":{context_of(subject)}:"
    return tuple(each._replace(subject=each.subject.removeprefix(prefix)) for each in references)


def source_of(state: RegistryState, subject: str, content: Content) -> Source:
    """Return the text of a schema together with all schemas that it depends on, directly or
    indirectly.

    Each dependency is listed after its own dependencies. Raises `INVALID_SCHEMA` for an invalid
    reference, and `SCHEMA_TOO_LARGE` if there are too many dependencies.
    """
    dependencies: list[Dependency] = []
    seen: set[tuple[str, str, int]] = set()
    # A Dependency on the stack is complete when it is popped, because its references lie above it.
    stack: list[Dependency | tuple[str, Reference]] = [
        (subject, each) for each in reversed(content.references)
    ]
    while stack:
        top = stack.pop()
        if isinstance(top, Dependency):
            dependencies.append(top)
            continue
        found, name = referenced(state, *top), top[1].name
        if (name, found.subject, found.version) in seen:
            continue
        seen.add((name, found.subject, found.version))
        if len(seen) > MAX_DEPENDENCY_COUNT:
            text = f"Invalid schema: it depends on more than {MAX_DEPENDENCY_COUNT} other schemas"
            raise RegistryError(Code.SCHEMA_TOO_LARGE, text)
        if found.content.schema_type != content.schema_type:
            text = f'Invalid schema: the reference "{name}" is not of type {content.schema_type}'
            raise RegistryError(Code.INVALID_SCHEMA, text)
        stack.append(Dependency(name, found.content.text))
        stack += [(found.subject, each) for each in reversed(found.content.references)]
    return Source(content.schema_type, content.text, tuple(dict.fromkeys(dependencies)))
