"""Defines the types of records in the registry's topic, and `Decision`, which lists the records
that a write request appends.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from minikafka.registry.core.content import Content, Json


class Version(NamedTuple):
    """One version of a subject, which is also the record that stores it in the registry's topic.

    Replaying the record replaces any existing version with the same subject and version number.

    Attributes:
        is_deleted: Whether the version is soft-deleted. Its id can then still be looked up.
        is_foreign: Whether a different registry implementation, such as Confluent's, wrote the
            record. That registry may format the text of schemas differently.
        other_fields: The fields of the stored record that this registry does not write itself.
    """

    subject: str
    version: int
    id: int
    content: Content
    guid: str
    is_deleted: bool = False
    is_foreign: bool = False
    other_fields: Json = frozendict()


class RemoveVersion(NamedTuple):
    """A record that permanently deletes one version of a subject."""

    subject: str
    version: int


class DeleteSubject(NamedTuple):
    """A record that soft-deletes the versions of a subject, up to and including `version`."""

    subject: str
    version: int


class ClearSubject(NamedTuple):
    """A record that permanently deletes all soft-deleted versions of a subject or a schema
    context.
    """

    scope: str


class SetConfig(NamedTuple):
    """A record that replaces the config of a subject, a schema context or the whole registry.

    If `config` is None, the config is removed.
    """

    scope: str
    config: Json | None


class SetMode(NamedTuple):
    """A record that sets the mode, such as `READONLY`, of a subject, a schema context or the whole
    registry.

    If `mode` is None, the mode is removed.
    """

    scope: str
    mode: str | None


class HighestIds(NamedTuple):
    """A record that stores the highest schema id that has been used in each schema context.

    Without it, an id could be reused after its schema has been deleted and compacted away. It ends
    every batch, so that compaction also keeps the last batch, which holds the sequence number.
    """

    ids: Mapping[str, int]


Record = Version | RemoveVersion | DeleteSubject | ClearSubject | SetConfig | SetMode | HighestIds


class Decision[T](NamedTuple):
    """The outcome of a write request: the records to append to the registry's topic, and the result
    to return once they are committed.
    """

    records: Sequence[Record]
    result: T
