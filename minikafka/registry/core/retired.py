"""Keeps the schemas that a test cluster's registry had before it was reset.

An application's serializer outlives a test, and goes on writing the id that it has cached. A
retired schema is in no subject, but its id, its GUID and its references can still be resolved.
"""

from collections.abc import Mapping
from typing import Final

from minikafka.registry.core.content import Content, Reference
from minikafka.registry.core.records import Version
from minikafka.registry.core.subjects import context_of, qualified, split

_BY_ID: Final = "_retired"
"""A hidden subject in each context, whose version N is the retired schema with the id N."""


class RetiredSchemas:
    """The retired schemas of a registry whose current versions are in `subjects`."""

    def __init__(self, subjects: Mapping[str, Mapping[int, Version]]) -> None:
        self._subjects = subjects
        self._superseded: set[tuple[str, int]] = set()
        self._reused: set[tuple[str, int]] = set()
        """The referenced subjects and versions that have been stored again since the reset."""
        self._schemas: dict[tuple[str, int], tuple[Version, tuple[Reference, ...]]] = {}
        """Each schema by context and id, with its references rewritten to the hidden subject."""
        self._target_ids: dict[tuple[str, int], int] = {}
        """The id that each referenced subject and version last had."""

    def inherit(self, previous: RetiredSchemas) -> None:
        """Retire all schemas that the registry had before the reset."""
        self._schemas, self._target_ids = dict(previous._schemas), dict(previous._target_ids)
        for subject, versions in previous._subjects.items():
            context = context_of(subject)
            for version in versions.values():
                hidden = previous._hidden(context, version.content)
                self._schemas[context, version.id] = version._replace(is_deleted=True), hidden
                for (_, target, number), by_id in zip(
                    version.content.references, hidden, strict=True
                ):
                    self._target_ids[qualified(target, context), number] = by_id.version

    def supersede(self, version: Version) -> None:
        """Hide a schema that is stored again, so that a test can delete it permanently."""
        if (key := (context_of(version.subject), version.id)) in self._schemas:
            self._superseded.add(key)
        if (key := (version.subject, version.version)) in self._target_ids:
            self._reused.add(key)

    def with_id(self, context: str, schema_id: int) -> list[Version]:
        key = context, schema_id
        return [self._served(*key)] if key in self._schemas and key not in self._superseded else []

    def with_guid(self, guid: str) -> list[Version]:
        keys = [key for key, (version, _) in self._schemas.items() if version.guid == guid]
        return [each for key in keys for each in self.with_id(*key)]

    def id_of(self, context: str, content: Content) -> int | None:
        """Return the id that a schema had, if its references still mean the same schemas."""
        same = [n for (_, n), (version, _) in self._schemas.items() if version.content == content]
        found = (each for schema_id in same for each in self.with_id(context, schema_id))
        return next((each.id for each in found if each.content == content), None)

    def target(self, subject: str, number: int) -> Version | None:
        """Return a version that a retired schema refers to, unless it exists again."""
        if number in self._subjects.get(subject, ()):
            return None
        key = context_of(subject), self._id_at(subject, number)
        if key not in self._schemas:
            return None
        return self._served(*key)._replace(subject=subject, version=number)

    def _served(self, context: str, schema_id: int) -> Version:
        version, hidden = self._schemas[context, schema_id]
        if self._hidden(context, version.content) == hidden:
            return version
        # A later test has registered another schema as one of the referenced versions.
        return version._replace(content=version.content._replace(references=hidden))

    def _hidden(self, context: str, content: Content) -> tuple[Reference, ...]:
        targets = [(name, qualified(s, context), number) for name, s, number in content.references]
        return tuple(
            Reference(name, f":{context_of(subject)}:{_BY_ID}", self._id_at(subject, number))
            for name, subject, number in targets
        )

    def _id_at(self, subject: str, number: int) -> int:
        if current := self._subjects.get(subject, {}).get(number):
            return current.id
        if (subject, number) in self._reused:
            return 0
        return number if split(subject)[1] == _BY_ID else self._target_ids.get((subject, number), 0)
