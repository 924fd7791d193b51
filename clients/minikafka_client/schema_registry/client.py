"""The Schema Registry client. Answers are cached, and callers share a request under way."""

from __future__ import annotations

import asyncio
import inspect
import json
import logging
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping
from operator import itemgetter
from types import MappingProxyType
from typing import Any, Final, Literal, Self, TypeVar, Unpack, cast
from urllib.parse import quote
from uuid import UUID

from minikafka_client.cluster.lifetime import Lifetime, shared_result
from minikafka_client.config import at_least
from minikafka_client.errors import SchemaRegistryError, UnknownOption
from minikafka_client.schema_registry.lag import LagAllowance, is_not_found
from minikafka_client.schema_registry.schemas import RegisteredSchema, ResolvedSchema, Schema
from minikafka_client.schema_registry.subjects import qualified
from minikafka_client.schema_registry.transport import Transport
from minikafka_client.security.credentials import TokenProvider
from minikafka_client.security.settings import TlsOptions

T = TypeVar("T")

logger = logging.getLogger("minikafka_client")

_SUBJECTS_CACHED_S: Final = 60.0
"""An id keeps its schema for good. A subject can be deleted, and its versions counted anew."""

_Request = tuple[str, str, str | None]
"""(method, path, body)."""


class SchemaRegistry:
    """A registry at one or more URLs, which any number of serializers may share.

    Each request is retried for at most `timeout_ms`, and raises SchemaRegistryError. There is
    nothing to start; `close` or `async with` cancels the requests that are still under way.

    Serializers ask through the public methods, so a subclass may answer from elsewhere. Its
    `get_schema` and `resolve_references` need not take a subject.
    """

    # For a subclass that does not call `__init__`.
    lag = LagAllowance(0, 1)
    _found_under: Mapping[tuple[int | UUID, str | None], str | None] = MappingProxyType({})

    def __init__(
        self,
        urls: str | Iterable[str],
        *,
        basic_auth: tuple[str, str] | None = None,
        bearer_token: str | TokenProvider | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_ms: float = 10_000,
        max_lag_ms: float = 2_000,
        **tls: Unpack[TlsOptions],
    ) -> None:
        if unknown := sorted(tls.keys() - TlsOptions.__annotations__.keys()):
            raise UnknownOption(f"{unknown[0]} is not an option of SchemaRegistry")
        at_least("timeout_ms", timeout_ms, 1)
        at_least("max_lag_ms", max_lag_ms, 0)
        self._transport = Transport(
            urls, basic_auth, bearer_token, headers or {}, timeout_ms / 1000, tls
        )
        self.lag = LagAllowance(max_lag_ms / 1000, self._transport.address_count)
        self._lifetime = Lifetime()
        self._results: dict[_Request, tuple[float, Any]] = {}
        """(expiry in the loop's time, result)."""
        self._pending: dict[_Request, asyncio.Task[Any]] = {}

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Cancel all requests; their callers get Closed."""
        self._lifetime.closed = True
        await self._lifetime.scope.close()

    async def register(self, subject: str, schema: Schema, *, normalize: bool = False) -> int:
        """Add the schema to the subject unless it is there, and return its id.

        An incompatible schema is refused with status 409, an invalid one with 422.
        """
        path = f"{_subject_path(subject)}/versions{_query(normalize)}"
        return int(await self._cached(_post(path, schema), itemgetter("id")))

    async def lookup(
        self, subject: str, schema: Schema, *, normalize: bool = False
    ) -> RegisteredSchema:
        """The version of the subject that has this schema; status 404 if there is none."""
        path = _subject_path(subject) + _query(normalize)
        return await self._cached(_post(path, schema), _read_version)

    async def get_schema(self, schema_id: int | UUID, subject: str | None = None) -> Schema:
        """The schema with this id or GUID. The registry finds an id's context by `subject`."""
        if isinstance(schema_id, UUID):
            path = f"/schemas/guids/{schema_id}"
        else:
            query = f"?subject={quote(subject, safe='')}" if subject else ""
            path = f"/schemas/ids/{schema_id}{query}"
        schema, found_under = await self._cached(("GET", path, None), _read_schema, math.inf)
        if found_under and (schema_id, subject) not in self._found_under:
            self._found_under = {**self._found_under, (schema_id, subject): found_under}
        return schema

    async def resolve(self, schema_id: int | UUID, subject: str | None = None) -> ResolvedSchema:
        """As `get_schema`, with the references from the context in which it was found."""
        schema = await _with_subject(self.get_schema, schema_id, subject)
        return await self.with_references(
            schema, self._found_under.get((schema_id, subject), subject)
        )

    async def with_references(self, schema: Schema, subject: str | None = None) -> ResolvedSchema:
        """The schema together with what `resolve_references` finds for it."""
        return ResolvedSchema(schema, await _with_subject(self.resolve_references, schema, subject))

    async def get_version(
        self, subject: str, version: int | Literal["latest"] = "latest"
    ) -> RegisteredSchema:
        """A version of a subject. The latest one is not cached."""
        send = self._send if version in ("latest", -1) else self._cached
        path = f"{_subject_path(subject)}/versions/{version}"
        return await send(("GET", path, None), _read_version)

    async def resolve_references(
        self, schema: Schema, subject: str | None = None
    ) -> dict[str, Schema]:
        """All schemas that this one needs, by reference name, each after those that it needs.

        They are sought in the context of `subject`, among soft-deleted versions too. Of two with
        one name the first counts, as in Java. Nothing is cached: after a hard delete, the same
        subject and version may stand for another schema.
        """
        resolved: dict[str, Schema] = {}
        seen: set[str] = set()

        async def visit(referrer: Schema, referrer_subject: str | None) -> None:
            for name, target, version in referrer.references:
                if name not in seen:
                    seen.add(name)
                    asked = qualified(target, referrer_subject)
                    found = await self._referenced(asked, version)
                    await visit(found.schema, qualified(found.subject, asked))
                    resolved[name] = found.schema

        await visit(schema, subject)
        return resolved

    async def list_subjects(self) -> list[str]:
        """The names of all subjects."""
        return await self._send(("GET", "/subjects", None), sorted)

    async def list_versions(self, subject: str) -> list[int]:
        """The version numbers of a subject."""
        return await self._send(("GET", f"{_subject_path(subject)}/versions", None), sorted)

    async def is_compatible(self, subject: str, schema: Schema) -> bool:
        """Whether the schema may follow the subject's latest version."""
        path = f"/compatibility{_subject_path(subject)}/versions/latest"
        return bool(await self._send(_post(path, schema), itemgetter("is_compatible")))

    async def set_compatibility(self, subject: str, level: str) -> None:
        """Set a subject's compatibility level, such as BACKWARD, FULL_TRANSITIVE or NONE."""
        body = json.dumps({"compatibility": level})
        await self._send(("PUT", f"/config/{quote(subject, safe='')}", body), dict)

    async def delete_subject(self, subject: str) -> None:
        """Delete all versions of a subject (a soft delete)."""
        await self._send(("DELETE", _subject_path(subject), None), list)
        self._results.clear()

    async def _referenced(self, subject: str, version: int) -> RegisteredSchema:
        """`get_version` caches and hides what is soft-deleted, so it is asked only if replaced."""
        if getattr(self.get_version, "__func__", None) is not _GET_VERSION:
            try:
                return await self.get_version(subject, version)
            except SchemaRegistryError as error:
                if not (is_not_found(error) and hasattr(self, "_transport")):
                    raise
        path = f"{_subject_path(subject)}/versions/{version}?deleted=true"
        return await self._send(("GET", path, None), RegisteredSchema.from_json)

    async def _send(self, request: _Request, read: Callable[[Any], T]) -> T:
        return await shared_result(self._lifetime.spawn(self._fetch(request, read), "registry"))

    async def _cached(
        self, request: _Request, read: Callable[[Any], T], keep_s: float = _SUBJECTS_CACHED_S
    ) -> T:
        """The request outlives a cancelled caller: a consumer that polls with a timeout shorter
        than the registry's latency still gets its schema.
        """
        now = asyncio.get_running_loop().time

        async def remember() -> T:
            result = await self._fetch(request, read)
            self._results[request] = now() + keep_s, result
            return result

        if (known := self._results.get(request)) is not None and now() < known[0]:
            return cast("T", known[1])
        if request not in self._pending:
            self._pending[request] = self._lifetime.spawn(remember(), "registry")
            self._pending[request].add_done_callback(lambda _: self._pending.pop(request))
        return cast("T", await shared_result(self._pending[request]))

    async def _fetch(self, request: _Request, read: Callable[[Any], T]) -> T:
        document = await self._transport.request(*request)
        try:
            return read(document)
        except (LookupError, TypeError, AttributeError, ValueError) as error:
            method, path, _ = request
            text = f"schema registry: {method} {path}: unexpected response ({error!r})"
            raise SchemaRegistryError(text) from error


_GET_VERSION: Final = SchemaRegistry.get_version


async def _with_subject(
    method: Callable[..., Awaitable[T]], argument: object, subject: str | None
) -> T:
    try:
        inspect.signature(method).bind(argument, subject)
    except TypeError:
        return await method(argument)
    return await method(argument, subject)


def _read_schema(document: Mapping[str, Any]) -> tuple[Schema, str | None]:
    _warn_of_rules(document)
    return Schema.from_json(document), document.get("subject")


def _read_version(document: Mapping[str, Any]) -> RegisteredSchema:
    _warn_of_rules(document)
    return RegisteredSchema.from_json(document)


def _warn_of_rules(document: Mapping[str, Any]) -> None:
    """Confluent's serializers run these on each record, for instance to encrypt its fields."""
    rule_set = document.get("ruleSet") or {}
    rules = [*(rule_set.get("domainRules") or ()), *(rule_set.get("encodingRules") or ())]
    if names := [each.get("name") for each in rules if not each.get("disabled")]:
        subject = document.get("subject") or "a schema"
        logger.warning("%s has data contract rules, which are not applied: %s", subject, names)


def _subject_path(subject: str) -> str:
    return f"/subjects/{quote(subject, safe='')}"


def _query(normalize: bool) -> str:
    return "?normalize=true" if normalize else ""


def _post(path: str, schema: Schema) -> _Request:
    return "POST", path, json.dumps(schema.to_json())
