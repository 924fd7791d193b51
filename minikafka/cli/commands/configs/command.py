"""Implements the list, describe and alter actions of `minikafka configs`."""

from argparse import Namespace
from functools import partial
from typing import Any, Final

from minikafka.cli.commands.configs.arguments import KINDS
from minikafka.cli.commands.configs.deletions import Changes, describe_deletions
from minikafka.cli.commands.topics.protection import confirm_protected
from minikafka.cli.connecting.administration import (
    SurveyAction,
    key_values,
    require_broker,
    run_survey,
)
from minikafka.cli.connecting.client_configs import ADMIN, Arguments, configured_arguments
from minikafka.cli.connecting.running import connected, run_async
from minikafka.cli.connecting.selection import require_topics
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.cli.terminal.confirmation import confirm, is_interactive
from minikafka.cli.terminal.output import print_json, print_table
from minikafka.operations import Survey, list_brokers
from minikafka.operations.topic_changes import PROTECTED_TOPICS, may_end_compaction
from minikafka.protocol.errors import ErrorCode
from minikafka_client import (
    Admin,
    BrokerError,
    ConfigEntry,
    ConfigOperation,
    ConfigSource,
    ResourceType,
)

_DEFAULTS: Final = (ConfigSource.DEFAULT_CONFIG, ConfigSource.STATIC_BROKER_CONFIG)
_CONTROLLER_TIMEOUT_MS: Final = 60_000
_SECRET: Final = "(secret)"  # This placeholder is printed instead of a sensitive value.


def run(options: Namespace) -> int:
    if options.bootstrap_controller is None:
        try:
            return run_survey(options, _ACTIONS)
        except ToolError as error:
            if not _reached_a_controller(error.__cause__):
                raise
    return run_async(_run_on_controllers(options, configured_arguments(options, ADMIN)))


def _reached_a_controller(error: BaseException | None) -> bool:
    """Return whether an error shows that the client connected to a controller instead of a broker.
    A controller's listener rejects Metadata requests with `UNSUPPORTED_VERSION`.
    """
    is_unsupported = isinstance(error, BrokerError) and error.code is ErrorCode.UNSUPPORTED_VERSION
    return is_unsupported and str(error).startswith("Metadata")


async def _run_on_controllers(options: Namespace, arguments: Arguments) -> int:
    configured = arguments.pop("bootstrap", options.bootstrap_server)
    bootstrap = options.bootstrap_controller = options.bootstrap_controller or configured
    async with connected(Admin(bootstrap, to_controllers=True, **arguments), bootstrap) as admin:
        survey = Survey(admin, arguments.get("api_timeout_ms", _CONTROLLER_TIMEOUT_MS) / 1000)
        await _ACTIONS[options.action](survey, options)
    return OK


async def _list(survey: Survey, options: Namespace) -> None:
    for kind in options.kinds:
        if kind not in KINDS:
            raise UsageError(f"unknown kind {kind}; choose from {', '.join(KINDS)}")
    found = await survey.admin.list_config_resources(
        *map(_kind, options.kinds), timeout_ms=survey.timeout_ms
    )
    rows = [(kind.name.lower().replace("_", "-"), name) for kind, name in found]
    if options.json:
        print_json([{"kind": kind, "name": name} for kind, name in rows])
    else:
        print_table(("kind", "name"), [(kind, name or None) for kind, name in rows])


async def _describe(survey: Survey, options: Namespace) -> None:
    name = await _name(survey, options)
    describe = partial(survey.admin.describe_configs, _kind(options.kind), name, keys=options.keys)
    if options.kind.startswith("broker") and name:
        found = await survey.request(lambda ms: describe(timeout_ms=ms), int(name))
    else:
        found = await describe()
    entries = [
        entry
        for entry in found.values()
        if options.all or options.keys or entry.source not in _DEFAULTS
    ]
    entries.sort(key=lambda entry: entry.name)
    if options.json:
        shown = [_as_json(entry, with_docs=options.docs) for entry in entries]
        print_json({"kind": options.kind, "name": name, "configs": shown})
        return
    print_table(
        ("config", "value", "source", "read-only"),
        [
            (
                entry.name,
                _SECRET if entry.is_sensitive else entry.value,
                entry.source.name.lower(),
                entry.read_only,
            )
            for entry in entries
        ],
    )


def _as_json(entry: ConfigEntry, *, with_docs: bool) -> dict[str, Any]:
    shown = {
        "name": entry.name,
        "value": entry.value,
        "source": entry.source.name,
        "readOnly": entry.read_only,
        "sensitive": entry.is_sensitive,
        "synonyms": [
            {"name": name, "value": value, "source": source.name}
            for name, value, source in entry.synonyms
        ],
    }
    return shown | ({"documentation": entry.documentation} if with_docs else {})


def _changes(options: Namespace) -> Changes:
    """Return one operation for each key, because Kafka accepts no more in one request."""
    changes: dict[str, tuple[ConfigOperation, str] | None] = dict.fromkeys(options.delete)
    for option in ("set", "append", "subtract"):
        operation = ConfigOperation[option.upper()]
        for word in getattr(options, option):
            ((key, value),) = key_values([word], f"--{option}").items()
            earlier = changes.get(key, (operation, ""))
            if earlier is None or earlier[0] is not operation:
                raise UsageError(f"{key} can be changed in only one way at a time")
            is_added = option != "set" and key in changes
            changes[key] = (operation, f"{earlier[1]},{value}" if is_added else value)
    return changes


async def _alter(survey: Survey, options: Namespace) -> None:
    if not (changes := _changes(options)):
        raise UsageError("nothing to change; specify --set, --delete, --append or --subtract")
    name = await _name(survey, options)
    kind = _kind(options.kind)
    if not options.validate_only:
        await _confirm_deletions(survey, kind, name, changes, options)
    await survey.admin.alter_configs(kind, name, changes, validate_only=options.validate_only)
    if options.json:
        print_json({"kind": options.kind, "name": name, "changed": sorted(changes)})


async def _confirm_deletions(
    survey: Survey, kind: ResourceType, name: str, changes: Changes, options: Namespace
) -> None:
    if kind is ResourceType.TOPIC and name in PROTECTED_TOPICS and may_end_compaction(changes):
        await confirm_protected([name], "Changing the cleanup.policy of", yes=options.yes)
    elif is_interactive() and not options.yes:
        is_direct = options.bootstrap_controller is not None
        if text := await describe_deletions(survey, kind, name, changes, to_controllers=is_direct):
            await confirm(text, yes=False)


def _kind(word: str) -> ResourceType:
    return ResourceType[word.upper().replace("-", "_")]


async def _name(survey: Survey, options: Namespace) -> str:
    name = str(options.name)
    if not name and options.kind != "broker":
        raise UsageError(f"specify the NAME of the {options.kind}")
    if options.kind.startswith("broker") and name:
        if not name.isdecimal():
            raise UsageError(f"a broker id must be a number, not {name!r}")
        await _require_running(survey, int(name), options)
    elif options.kind == "topic" and options.bootstrap_controller is None:
        await require_topics(survey, [name])
    return name


async def _require_running(survey: Survey, node_id: int, options: Namespace) -> None:
    if options.bootstrap_controller is not None:
        controllers = [each.node_id for each in await list_brokers(survey)]
        if node_id not in controllers:
            known = ", ".join(map(str, controllers))
            raise ToolError(f"there is no controller {node_id}; the controllers are {known}")
        return
    try:
        broker = await require_broker(survey, node_id)
    except ToolError as error:
        raise ToolError(f"{error} (for a controller, use --bootstrap-controller)") from None
    if broker.is_fenced:
        raise ToolError(
            f"broker {node_id} is down, and its configs are only available while it is running"
        )


_ACTIONS: Final[dict[str, SurveyAction]] = {"list": _list, "describe": _describe, "alter": _alter}
