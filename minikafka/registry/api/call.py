"""Gives the request handlers access to the path, the query parameters and the body of a request."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from minikafka.registry.api import bodies
from minikafka.registry.core.analysis import Analyses
from minikafka.registry.core.content import LATEST, NUMBER_MAX, Json
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.proposal import SchemaRequest
from minikafka.registry.core.settings import resolve_alias
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import DEFAULT_CONTEXT, qualified

INTEGER: Final = re.compile(r"-?[0-9]{1,10}")
_UNSUPPORTED: Final = {
    "format": "logical|ignore_extensions",
    "aliases": "true",
    **dict.fromkeys(("findTags", "ruleType", "resourceType", "associationType", "lifecycle"), ".+"),
}
"""Patterns for the values of query parameters that have an effect only in Confluent's registry."""


@dataclass
class Call:
    """The arguments of one HTTP request to the registry.

    The properties and methods raise RegistryError if an argument is invalid.

    Attributes:
        path: The values of the placeholders in the route's path, such as `{subject}`.
        query: The values of each query parameter.
        context: The schema context that the path names with the prefix `/contexts/NAME`, if any.
        accepts_new_fields: Whether the client tolerates response fields that it does not know.
        is_confluent_client: Whether the request has the header `Confluent-Client-Version`.
        is_guess: Set by a handler whose otherwise immutable result could be changed by a record
            that the registry has not read yet.
        warning: Set by a handler to a message that the server logs, unless it has done so before.
    """

    path: Mapping[str, str]
    query: Mapping[str, Sequence[str]]
    content: bytes = b""
    context: str | None = None
    accepts_new_fields: bool = False
    is_confluent_client: bool = False
    analyses: Analyses = field(default_factory=Analyses)
    is_guess: bool = False
    warning: str = ""

    def __post_init__(self) -> None:
        for name, values in _UNSUPPORTED.items():
            if re.fullmatch(values, self.text(name).lower()):
                bodies.refuse({name: self.text(name)}, Code.BAD_REQUEST)

    @cached_property
    def body(self) -> Json:
        return bodies.document_of(self.content)

    @cached_property
    def schema(self) -> SchemaRequest:
        return bodies.schema_request(self.body, normalize=self.flag("normalize"))

    @property
    def scope(self) -> str:
        """The subject that the request's path names, qualified with its schema context.

        If the path names no subject, the result stands for the schema context in the path, or for
        the whole registry if there is none.
        """
        return self.qualified(self.path.get("subject", ""))

    def subject(self, state: RegistryState) -> str:
        """Return the subject that the request's path names. If it is an alias, return its
        target.
        """
        return resolve_alias(state, self.scope)

    def qualified(self, subject: str) -> str:
        return qualified(subject, self.context or DEFAULT_CONTEXT)

    @property
    def names_context(self) -> bool:
        """Whether the path or the parameter `subject` names a context, even the default one."""
        return self.context is not None or self.text("subject").startswith(":.")

    @property
    def version(self) -> int:
        """The version number in the request's path, or `LATEST` if the path says `latest` or
        `-1`.
        """
        text = self.path["version"]
        if text.lower() in ("latest", str(LATEST)):
            return LATEST
        if not INTEGER.fullmatch(text) or not 0 < int(text) <= NUMBER_MAX:
            raise RegistryError(
                Code.INVALID_VERSION,
                f"The specified version '{text}' is not a valid version id. Allowed values are "
                'between [1, 2^31-1] and the string "latest"',
            )
        return int(text)

    def text(self, name: str, default: str = "") -> str:
        return self.query.get(name, [default])[0]

    def flag(self, *names: str) -> bool:
        """Return whether any of the named query parameters has the value `true`, ignoring case."""
        return any(self.text(name).lower() == "true" for name in names)

    def page[T](self, items: Sequence[T]) -> list[T]:
        """Return the part of a list that the parameters `offset` and `limit` select."""
        offset, limit = max(self._integer("offset", 0), 0), self._integer("limit", -1)
        return list(items[offset:] if limit < 0 else items[offset : offset + limit])

    def _integer(self, name: str, default: int) -> int:
        text = self.text(name) or str(default)
        if not INTEGER.fullmatch(text):
            raise RegistryError(Code.BAD_REQUEST, f"The parameter '{name}' must be an integer")
        return int(text)
