"""What an id stands for: a schema with its references, its metadata and its rule set."""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import md5
from typing import Any, Final, NamedTuple
from uuid import UUID

Json = Mapping[str, Any]

AVRO: Final = "AVRO"
SCHEMA_TYPES: Final = ("JSON", "PROTOBUF", AVRO)
LATEST: Final = -1
"""The version number that stands for the latest version of a subject."""
NUMBER_MAX: Final = 2**31 - 1
"""The highest id and the highest version. Clients store both in 32 bits."""


class Reference(NamedTuple):
    """A schema's dependency on a version of a subject, which the schema knows as `name`."""

    name: str
    subject: str
    version: int


class Content(NamedTuple):
    """The identity of a schema. Within a context, equal contents have the same id.

    `metadata` and `rule_set` hold the result of `canonical`, so that contents can be hashed.
    """

    schema_type: str
    text: str
    references: tuple[Reference, ...] = ()
    metadata: str = ""
    rule_set: str = ""

    @property
    def bare(self) -> Content:
        """This content without metadata and rules."""
        return Content(self.schema_type, self.text, self.references)

    @property
    def guid(self) -> str:
        """The MD5 digest of this content as a UUID, which is the same in every context."""
        digest = md5(self.text.encode(), usedforsecurity=False)
        for name, subject, version in self.references:
            digest.update(f"{name}{subject}".encode() + version.to_bytes(4, signed=True))
        # Some texts are both an Avro schema and a JSON schema.
        kind = self.schema_type if self.schema_type == "JSON" else ""
        digest.update(f"{self.metadata}{self.rule_set}{kind}".encode())
        return str(UUID(bytes=digest.digest()))

    @property
    def properties(self) -> Json:
        """The properties in the metadata."""
        return expanded(self.metadata).get("properties") or {}

    def to_json(self) -> dict[str, Any]:
        """Return the fields that describe this content in records and in responses.

        Empty fields and the type `AVRO` are left out, because old clients reject unknown fields.
        """
        fields = {
            "schemaType": "" if self.schema_type == AVRO else self.schema_type,
            "references": [each._asdict() for each in self.references],
            "metadata": expanded(self.metadata),
            "ruleSet": expanded(self.rule_set),
        }
        return {name: value for name, value in fields.items() if value} | {"schema": self.text}


def canonical(document: Json | None) -> str:
    """Return one text for all spellings of some metadata or a rule set, or "" if it is empty."""
    kept = {name: value for name, value in (document or {}).items() if value}
    if not kept:
        return ""
    return json.dumps(kept, ensure_ascii=False, separators=(",", ":"), sort_keys=True)


def expanded(text: str) -> Json:
    """Convert a result of `canonical` back to a document."""
    document: Json = json.loads(text) if text else {}
    return document
