"""The records of the registry's topic, and the decision of a command."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Generic, NamedTuple, TypeVar

from minikafka.registry.core.content import Content, Json

T = TypeVar("T")


class Version(NamedTuple):
    """A version of a subject. As a record, it replaces an earlier version with the same number.

    Attributes:
        is_deleted: Whether the version is soft-deleted. Its id can then still be looked up.
        is_foreign: Whether another kind of registry wrote the record. That registry may print
            schemas differently.
        other_fields: The fields of the record that this registry does not write itself.
    """

    subject: str
    version: int
    id: int
    content: Content
    guid: str
    is_deleted: bool = False
    is_foreign: bool = False
    other_fields: Json = MappingProxyType({})


class RemoveVersion(NamedTuple):
    """Deletes a version permanently."""

    subject: str
    version: int


class DeleteSubject(NamedTuple):
    """Soft-deletes the existing versions of a subject, up to and including `version`."""

    subject: str
    version: int


class ClearSubject(NamedTuple):
    """Deletes the soft-deleted versions of a subject or a context permanently."""

    scope: str


class SetConfig(NamedTuple):
    """Replaces the config of a subject, a context or the registry. None removes it."""

    scope: str
    config: Json | None


class SetMode(NamedTuple):
    """Replaces the mode of a subject, a context or the registry. None removes it."""

    scope: str
    mode: str | None


class HighestIds(NamedTuple):
    """Records the highest ids by context, which compaction would remove with their schemas."""

    ids: Mapping[str, int]


Record = Version | RemoveVersion | DeleteSubject | ClearSubject | SetConfig | SetMode | HighestIds


class Decision(NamedTuple, Generic[T]):
    """The records that a command appends, and its result, which holds once they are committed."""

    records: Sequence[Record]
    result: T
