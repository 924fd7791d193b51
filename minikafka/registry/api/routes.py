"""Maps the method and the path of a request to its handler."""

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple
from urllib.parse import unquote

from minikafka.registry.api import schema_handlers as schemas
from minikafka.registry.api import setting_handlers as settings
from minikafka.registry.api.call import INTEGER, Call
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.records import Decision
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import context_named


class Query(NamedTuple):
    """A read-only route of the REST API.

    `is_immutable` means that a successful result never changes, so the registry can return it
    without first catching up with its topic, unless the handler sets `Call.is_guess`.
    """

    method: str
    path: str
    handler: Callable[[Call, RegistryState], object]
    is_immutable: bool = False


class Command(NamedTuple):
    """A route that changes the registry's state.

    Its handler returns a `Decision` with the records to append to the registry's topic.
    """

    method: str
    path: str
    handler: Callable[[Call, RegistryState], Decision[Any]]


ROUTES: Final[Sequence[Query | Command]] = (
    Query("GET", "/schemas/ids/{id}", schemas.get_by_id, is_immutable=True),
    Query("GET", "/schemas/ids/{id}/schema", schemas.get_text_by_id, is_immutable=True),
    Query("GET", "/schemas/ids/{id}/subjects", schemas.list_subjects_by_id),
    Query("GET", "/schemas/ids/{id}/versions", schemas.list_versions_by_id),
    Query("GET", "/schemas/guids/{guid}", schemas.get_by_guid, is_immutable=True),
    Query("GET", "/schemas/guids/{guid}/ids", schemas.list_ids_by_guid),
    Query("GET", "/schemas/types", schemas.list_types, is_immutable=True),
    Query("GET", "/schemas", schemas.list_schemas),
    Query("GET", "/subjects", schemas.list_subjects),
    Query("POST", "/subjects/{subject}", schemas.look_up),
    Command("DELETE", "/subjects/{subject}", schemas.delete_subject),
    Query("GET", "/subjects/{subject}/metadata", schemas.get_latest_with_metadata),
    Query("GET", "/subjects/{subject}/versions", schemas.list_versions),
    Command("POST", "/subjects/{subject}/versions", schemas.register),
    Query("GET", "/subjects/{subject}/versions/{version}", schemas.get_version),
    Command("DELETE", "/subjects/{subject}/versions/{version}", schemas.delete_version),
    Query("GET", "/subjects/{subject}/versions/{version}/schema", schemas.get_version_text),
    Query("GET", "/subjects/{subject}/versions/{version}/referencedby", schemas.list_referrers),
    Query("POST", "/compatibility/subjects/{subject}/versions", schemas.check_compatibility),
    Query(
        "POST", "/compatibility/subjects/{subject}/versions/{version}", schemas.check_compatibility
    ),
    Query("GET", "/config", settings.get_config),
    Command("PUT", "/config", settings.put_config),
    Command("DELETE", "/config", settings.delete_config),
    Query("GET", "/config/{subject}", settings.get_config),
    Command("PUT", "/config/{subject}", settings.put_config),
    Command("DELETE", "/config/{subject}", settings.delete_config),
    Query("GET", "/mode", settings.get_mode),
    Command("PUT", "/mode", settings.put_mode),
    Command("DELETE", "/mode", settings.delete_mode),
    Query("GET", "/mode/{subject}", settings.get_mode),
    Command("PUT", "/mode/{subject}", settings.put_mode),
    Command("DELETE", "/mode/{subject}", settings.delete_mode),
    Query("GET", "/contexts", settings.list_contexts),
    Command("DELETE", "/contexts/{context}", settings.delete_context),
    Query("GET", "/", settings.get_root, is_immutable=True),
)
_SEGMENTS: Final = tuple(route.path.strip("/").split("/") for route in ROUTES)


class Match(NamedTuple):
    """The result of matching a request's path to a route.

    `values` holds the values of the route's placeholders, such as `{subject}`. `context` is the
    schema context that the path names with the prefix `/contexts/NAME`, or None.
    """

    route: Query | Command
    values: dict[str, str]
    context: str | None


def find_route(method: str, raw_path: str) -> Match:
    """Return the route that matches a request's method and path.

    `raw_path` must still be percent-encoded, because a subject name may contain slashes. Any path
    may start with `/contexts/NAME`, so that clients can select a schema context in their base URL.
    Raises `NO_SUCH_ROUTE` or `METHOD_NOT_ALLOWED` if no route matches.
    """
    not_found = RegistryError(Code.NO_SUCH_ROUTE, "HTTP 404 Not Found")
    try:
        segments = [unquote(each, errors="strict") for each in raw_path.strip("/").split("/")]
        "".join(segments).encode()
    except UnicodeError:
        raise not_found from None
    context = None
    if segments[0] == "contexts" and len(segments) > 2:
        context, segments = context_named(segments[1]), segments[2:]
    has_path = False
    for route, pattern in zip(ROUTES, _SEGMENTS, strict=True):
        if (values := _values(pattern, segments)) is not None:
            if route.method == ("GET" if method == "HEAD" else method):
                return Match(route, values, context)
            has_path = True
    if has_path:
        raise RegistryError(Code.METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed")
    raise not_found


def _values(pattern: list[str], segments: list[str]) -> dict[str, str] | None:
    if len(pattern) != len(segments):
        return None
    values = {}
    for expected, segment in zip(pattern, segments, strict=True):
        if expected.startswith("{"):
            values[expected.strip("{}")] = segment
        elif expected != segment:
            return None
    return values if INTEGER.fullmatch(values.get("id", "0")) else None
