"""Validates JSON Schema documents, and finds the target of a `$ref` among them.

A `$ref` is only ever looked up in these documents. Nothing is read from a file or a URL.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import unquote, urljoin

from minikafka.registry.formats import json_text
from minikafka.registry.formats.json_schema.drafts import KeywordValidator, subschemas
from minikafka.registry.formats.limits import Budget
from minikafka.registry.formats.schema import InvalidSchemaError
from minikafka_client.schema_registry.json_dialect import (
    DEFAULT_DRAFT,
    definitions_of,
    draft_of,
    named_draft,
)

_MAX_LOCATION_LENGTH: Final = 300
_MAX_URI_LENGTH: Final = 2000


@dataclass(frozen=True, eq=False)
class Subschema:
    """One schema object within a JSON Schema document, with its draft, its location and its base
    URI.

    `resource` is the enclosing schema against which a `$ref` that starts with `#` is resolved.
    """

    keywords: dict[str, Any]
    draft: int
    location: str
    base_uri: str
    resource: dict[str, Any]


class Documents:
    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._trial_budget = Budget()
        self._validator = KeywordValidator(budget)
        # Objects are keyed by identity. The documents are kept, so that no identity is reused.
        self._roots: list[Any] = []
        self._subschemas: dict[int, Subschema] = {}
        self._named: dict[str, Any] = {}
        self._identified: dict[str, Any] = {}
        self._anchors: dict[tuple[int, str], Any] = {}

    def add(self, name: str, root: Any, *, strict: bool) -> None:
        """Validate and add a JSON Schema document.

        A `$ref` can then refer to the document by `name` or by the document's `$id`.
        """
        uri = name.partition("#")[0].removeprefix("./")
        self._roots.append(root)
        draft = draft_of(root, lambda each: self._is_valid(root, each))
        self._index(root, f"{uri}#", Subschema({}, draft, "", uri, root), strict)
        self._named[uri] = root

    def subschema(self, value: dict[str, Any]) -> Subschema:
        return self._subschemas[id(value)]

    def target(self, reference: str, source: Subschema) -> Any:
        """Return the schema that a `$ref` points to, or None if no added document contains it."""
        uri, _, fragment = reference.partition("#")
        if uri:
            absolute = _joined(source.base_uri, uri)
            name = absolute if absolute in self._named else uri.removeprefix("./")
            resource = self._named.get(name, self._identified.get(absolute))
        else:
            resource = source.resource
        if not fragment or not isinstance(resource, dict):
            return resource
        if not fragment.startswith("/"):
            return self._anchors.get((id(resource), fragment))
        value: Any = resource
        parent = self.subschema(resource)
        for token in unquote(fragment).split("/")[1:]:
            parent = self._subschemas.get(id(value), parent)
            if value is resource and token == "$defs" and fragment != "/$defs":
                value = definitions_of(resource)
            else:
                value = _child(value, token.replace("~1", "/").replace("~0", "~"))
        if not isinstance(value, dict | bool):
            return None
        # The target may be under a keyword that the draft does not know.
        self._index(value, reference, parent, strict=False)
        return value

    def _is_valid(self, root: Any, draft: int) -> bool:
        parent = Subschema({}, draft, "", "", root)
        try:
            Documents(self._trial_budget)._index(root, "#", parent, strict=True)
        except InvalidSchemaError:
            return False
        return True

    def _index(self, value: Any, location: str, parent: Subschema, strict: bool) -> None:
        if isinstance(value, bool) or id(value) in self._subschemas:
            return
        location = location[-_MAX_LOCATION_LENGTH:]
        if not isinstance(value, dict):
            if strict or not parent.location:
                raise InvalidSchemaError(
                    f"The schema at {location} must be an object or a boolean, "
                    f"but it is {json_text.dump(value)}."
                )
            return
        self._budget.spend(5)
        draft = named_draft(value.get("$schema")) or parent.draft
        if draft == 3:  # Only the keywords that later drafts have kept can be compared.
            draft, strict = DEFAULT_DRAFT, False
        keywords = self._validator.valid_keywords(value, draft, location, strict=strict)
        base_uri, resource = parent.base_uri, parent.resource
        identifier = keywords.get("$id", keywords.get("id") if draft == 4 else None)
        uri, _, anchor = identifier.partition("#") if isinstance(identifier, str) else ("", "", "")
        if uri:
            base_uri, resource = _joined(base_uri, uri), value
            self._identified[base_uri] = value
        for name in (anchor, keywords.get("$anchor"), keywords.get("$dynamicAnchor")):
            if name and isinstance(name, str):
                self._anchors[id(resource), name] = value
        subschema = Subschema(keywords, draft, location, base_uri, resource)
        self._subschemas[id(value)] = subschema
        for path, child in subschemas(keywords, draft):
            self._index(child, f"{location}/{path}", subschema, strict)


def _joined(base_uri: str, uri: str) -> str:
    try:
        joined = urljoin(base_uri, uri)
    except ValueError as error:
        raise InvalidSchemaError(f"The URI {uri!r} is invalid: {error}.") from None
    if len(joined) > _MAX_URI_LENGTH:
        raise InvalidSchemaError(f"The URI {uri!r} has more than {_MAX_URI_LENGTH} characters.")
    return joined


def _child(value: Any, token: str) -> Any:
    if isinstance(value, list) and token.isdecimal() and len(token) < 10:
        return value[int(token)] if int(token) < len(value) else None
    return value.get(token) if isinstance(value, Mapping) else None
