"""Request handlers that list a schema registry's subjects, compare versions and check a schema."""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any, Final

from minikafka.console.arguments import INT32_MAX, Arguments, Json, RequestError
from minikafka.console.views.differences import differences
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, first_sentences
from minikafka.records.json_text import check_json, indented
from minikafka_client import SchemaRegistryError
from minikafka_client.schema_registry import RegisteredSchema, Schema, SchemaRegistry
from minikafka_client.schema_registry.lag import is_not_found
from minikafka_client.schema_registry.subjects import checked_subject

_UNKNOWN_SUBJECT: Final = 40401
_SUBJECTS_A_SECOND: Final = 10
_REQUESTS_AT_ONCE: Final = 4
_SHOWN_CHARACTERS: Final = 200_000
_VERSIONS_SHOWN: Final = 500
_REASONS_SHOWN: Final = 50
_REASON_CHARACTERS: Final = 2000
_FIGURES: Final = ("type", "version", "schemaId", "compatibility")

_Latest = tuple[Mapping[str, Json], list[str]]


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of the schema registry's subjects, each with its latest version and its
    compatibility level.

    A row's `latest` field is null if this data is unavailable or still loading. The response's
    `isPending` field is true while the data is loading.
    """
    registry = _registry(session)
    subjects = await session.cache.get(
        Query("subjects", registry.list_subjects, lambda found: 2 + len(found) / 1000)
    )
    query, figures = None, {}
    if (field := arguments.sort_field) in _FIGURES:
        query = _latest_query(registry, tuple(subjects))
        figures = {name: each[field] for name, each in (await session.cache.get(query))[0].items()}
    keys: dict[str, Callable[[str], Any]] = {"subject": str.casefold}
    keys |= dict.fromkeys(_FIGURES, figures.get)
    shown, paging = arguments.page_of(arguments.in_order(filter(arguments.matches, subjects), keys))
    found = await session.cache.get_briefly(query or _latest_query(registry, tuple(shown)))
    latest, missing = found or ({}, [])
    rows = [{"subject": each, "latest": latest.get(each)} for each in shown]
    return {"rows": rows, **paging, "isPending": found is None, "missing": missing}


def _latest_query(registry: SchemaRegistry, subjects: tuple[str, ...]) -> Query[_Latest]:
    async def ask() -> _Latest:
        waiting, found, missing = deque(subjects), {}, []

        async def work() -> None:
            while waiting:
                subject = waiting.popleft()
                try:
                    version = _identity(await registry.get_version(subject))
                    level = await _level(registry, subject)
                except SchemaRegistryError as error:
                    missing.append(f"{subject}: {error}")
                    if error.retriable:
                        waiting.clear()
                else:
                    found[subject] = version | {"compatibility": level}

        await asyncio.gather(*(work() for _ in range(_REQUESTS_AT_ONCE)))
        return found, first_sentences(missing, 1)

    return Query(("latest", subjects), ask, lambda _: max(4, len(subjects) / _SUBJECTS_A_SECOND))


async def single(session: Session, arguments: Arguments) -> Json:
    """Return one version of a subject's schema, and a diff against another version.

    The argument `name` is the subject. `version` defaults to the latest version, and `against`
    defaults to the version before `version`.
    """
    registry, subject = _registry(session), _subject(arguments)
    try:
        versions = await registry.list_versions(subject)
        number = arguments.number_or("version", None, 1, INT32_MAX)
        shown = await registry.get_version(subject, number or "latest")
        previous = max((each for each in versions if each < shown.version), default=None)
        against = arguments.number_or("against", previous, 1, INT32_MAX)
        other = None if against is None else await registry.get_version(subject, against)
    except SchemaRegistryError as error:
        if is_not_found(error):
            what = "subject" if error.error_code == _UNKNOWN_SUBJECT else "such version of"
            text = f"The registry has no {what} {subject}. It may have been deleted."
            raise RequestError(text, HTTPStatus.NOT_FOUND) from None
        raise
    text = _text(shown.schema)
    return _identity(shown) | {
        "versions": sorted({*versions[-_VERSIONS_SHOWN:], shown.version, against or shown.version}),
        "versionCount": len(versions),
        "compatibility": await _level(registry, subject),
        "text": text[:_SHOWN_CHARACTERS],
        "isCut": len(text) > _SHOWN_CHARACTERS,
        "references": [each._asdict() for each in shown.schema.references],
        "against": against,
        "changes": [] if other is None else differences(_lines(other.schema), _lines(shown.schema)),
    }


async def check(session: Session, arguments: Arguments) -> Json:
    """Check whether the schema in the `text` argument is compatible with the subject `name`, and
    return the reasons why the registry would reject it. Nothing is registered.

    The schema is assumed to have the same type and references as the existing version that the
    `version` argument selects, by default the latest.
    """
    subject, text, registry = _subject(arguments), arguments.text("text"), _registry(session)
    number = arguments.number_or("version", None, 1, INT32_MAX)
    model = (await registry.get_version(subject, number or "latest")).schema
    if model.schema_type != "PROTOBUF":
        try:
            check_json(text)
        except ValueError as error:
            raise RequestError(f"The schema cannot be checked, because {error}.") from None
    candidate = Schema(text, model.schema_type, model.references)
    reasons = await registry.incompatibilities(subject, candidate)
    brief = [each[:_REASON_CHARACTERS] + "…" * (len(each) > _REASON_CHARACTERS) for each in reasons]
    return {"reasons": first_sentences(brief, _REASONS_SHOWN)}


async def _level(registry: SchemaRegistry, subject: str) -> str | None:
    """Return a subject's compatibility level, or None if the registry does not reveal it.

    Older registries respond with 404 for a subject that has no level of its own.
    """
    for name in (subject, None):
        try:
            return await registry.get_compatibility(name)
        except SchemaRegistryError as error:
            if error.retriable:
                raise
            if error.status != HTTPStatus.NOT_FOUND:
                break
    return None


def _registry(session: Session) -> SchemaRegistry:
    if session.registry is None:
        text = "Start the console with --schema-registry URL to see schemas."
        raise RequestError(text, HTTPStatus.NOT_FOUND)
    return session.registry


def _subject(arguments: Arguments) -> str:
    try:
        return checked_subject(arguments.text("name"))
    except ValueError as error:
        raise RequestError(f"{error}.") from None


def _identity(found: RegisteredSchema) -> Json:
    return {"version": found.version, "schemaId": found.schema_id, "type": found.schema.schema_type}


def _text(schema: Schema) -> str:
    """Return a schema's text for display, indented if it is JSON. Very long JSON may be
    truncated.
    """
    try:
        check_json(schema.text)
    except ValueError:
        return schema.text
    return indented(schema.text, _SHOWN_CHARACTERS)


def _lines(schema: Schema) -> list[str]:
    """Return a schema as a list of lines for a diff. The list ends with one line for each reference
    to another schema, because two versions may differ in nothing but those references.
    """
    return _text(schema)[:_SHOWN_CHARACTERS].splitlines() + [
        f"reference {name}: {subject}, version {version}"
        for name, subject, version in schema.references
    ]
