"""The ACLs of the metadata image, indexed by id and by resource pattern."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import TYPE_CHECKING
from uuid import UUID

from minikafka.protocol.acls import WILDCARD, PatternType

if TYPE_CHECKING:
    from collections.abc import Iterator

    from minikafka.protocol.records.metadata.access_control_entry_record import (
        AccessControlEntryRecord,
    )

AclsByPrincipal = dict[str, "list[AccessControlEntryRecord]"]


class AclImage(Mapping[UUID, "AccessControlEntryRecord"]):
    """A mapping from ACL id to ACL, in creation order.

    `generation` is replaced by a new object on every change, which invalidates cached authorization
    results.
    """

    __slots__ = ("_by_id", "_by_pattern", "_prefix_lengths", "generation")

    def __init__(self) -> None:
        self._by_id: dict[UUID, AccessControlEntryRecord] = {}
        self._by_pattern: dict[tuple[int, int, str], AclsByPrincipal] = {}
        self._prefix_lengths: Counter[int] = Counter()
        self.generation = object()

    def __getitem__(self, acl_id: UUID) -> AccessControlEntryRecord:
        return self._by_id[acl_id]

    def __iter__(self) -> Iterator[UUID]:
        return iter(self._by_id)

    def __len__(self) -> int:
        return len(self._by_id)

    def __repr__(self) -> str:
        return f"AclImage({list(self._by_id.values())})"

    def copy(self) -> AclImage:
        clone = AclImage()
        for acl in self._by_id.values():
            clone.add(acl)
        return clone

    def add(self, acl: AccessControlEntryRecord) -> None:
        assert acl.id not in self._by_id, "ACL ids must be unique"
        self._by_id[acl.id] = acl
        of_pattern = self._by_pattern.setdefault(_pattern_of(acl), {})
        of_pattern.setdefault(acl.principal, []).append(acl)
        if acl.pattern_type == PatternType.PREFIXED:
            self._prefix_lengths[len(acl.resource_name)] += 1
        self.generation = object()

    def remove(self, acl_id: UUID) -> None:
        acl = self._by_id.pop(acl_id)
        of_pattern = self._by_pattern[_pattern_of(acl)]
        of_pattern[acl.principal].remove(acl)
        if not of_pattern[acl.principal]:
            del of_pattern[acl.principal]
        if not of_pattern:
            del self._by_pattern[_pattern_of(acl)]
        if acl.pattern_type == PatternType.PREFIXED:
            self._prefix_lengths -= Counter([len(acl.resource_name)])
        self.generation = object()

    def of_pattern(self, resource_type: int, pattern_type: int, name: str) -> AclsByPrincipal:
        """Return the ACLs that have exactly this resource pattern, grouped by principal."""
        return self._by_pattern.get((resource_type, pattern_type, name), {})

    def applying_to(self, resource_type: int, name: str) -> list[AclsByPrincipal]:
        """Return the ACLs of each pattern that matches a resource: its name, `*`, or a prefix."""
        literals = [(PatternType.LITERAL, each) for each in dict.fromkeys((name, WILDCARD))]
        lengths = (length for length in self._prefix_lengths if length <= len(name))
        prefixes = [(PatternType.PREFIXED, name[:length]) for length in lengths]
        found = (self.of_pattern(resource_type, *pattern) for pattern in literals + prefixes)
        return [acls for acls in found if acls]


def _pattern_of(acl: AccessControlEntryRecord) -> tuple[int, int, str]:
    return acl.resource_type, acl.pattern_type, acl.resource_name
