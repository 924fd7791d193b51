"""Defines the content that a schema id identifies: the schema's type, text, references, metadata
and rules.
"""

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
    """A reference from one schema to another, which is identified by `subject` and `version`.

    `name` is the name that the referring schema uses for it, such as an import path.
    """

    name: str
    subject: str
    version: int


class Content(NamedTuple):
    """The type, the text, the references, the metadata and the rule set of a schema.

    Together they identify the schema: within a schema context, equal `Content` values get the same
    id. `metadata` and `rule_set` are JSON strings from `canonical`, so that the tuple is hashable.
    """

    schema_type: str
    text: str
    references: tuple[Reference, ...] = ()
    metadata: str = ""
    rule_set: str = ""

    @property
    def bare(self) -> Content:
        """A copy of this schema content without its metadata and its rule set."""
        return Content(self.schema_type, self.text, self.references)

    @property
    def guid(self) -> str:
        """The schema's GUID, which is an MD5 digest of its content, formatted as a UUID.

        Unlike the schema id, it is the same in every schema context.
        """
        digest = md5(self.text.encode(), usedforsecurity=False)
        for name, subject, version in self.references:
            digest.update(f"{name}{subject}".encode() + version.to_bytes(4, signed=True))
        # Some texts are both an Avro schema and a JSON schema.
        kind = self.schema_type if self.schema_type == "JSON" else ""
        digest.update(f"{self.metadata}{self.rule_set}{kind}".encode())
        return str(UUID(bytes=digest.digest()))

    @property
    def properties(self) -> Json:
        """The `properties` mapping of the schema's metadata, which is empty if there is none."""
        return expanded(self.metadata).get("properties") or {}

    def to_json(self) -> dict[str, Any]:
        """Return the JSON fields that describe this schema in the registry's topic and in HTTP
        responses.

        Empty fields are omitted, and so is `schemaType` for Avro, because old clients reject fields
        that they do not know.
        """
        fields = {
            "schemaType": "" if self.schema_type == AVRO else self.schema_type,
            "references": [each._asdict() for each in self.references],
            "metadata": expanded(self.metadata),
            "ruleSet": expanded(self.rule_set),
        }
        return {name: value for name, value in fields.items() if value} | {"schema": self.text}


def canonical(document: Json | None) -> str:
    """Serialize metadata or a rule set as canonical JSON, so that equal documents give equal
    strings.

    Keys are sorted and empty top-level fields are dropped. An empty document gives "".
    """
    kept = {name: value for name, value in (document or {}).items() if value}
    if not kept:
        return ""
    return json.dumps(kept, ensure_ascii=False, separators=(",", ":"), sort_keys=True)


def expanded(text: str) -> Json:
    """Parse a string that `canonical` returned back into a dictionary."""
    document: Json = json.loads(text) if text else {}
    return document
