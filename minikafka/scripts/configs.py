"""`kafka-configs`, which describes and alters configs, quotas and SCRAM credentials."""

import re
from collections.abc import Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.protocol.errors import ErrorCode
from minikafka.scripts import quotas_and_users
from minikafka.scripts.admin import ScriptAdmin, connected_admin
from minikafka.scripts.connecting import file_properties
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import CONNECTION, CONTROLLER, Options, Syntax
from minikafka.scripts.quotas_and_users import QUOTA_TYPES, Changes, Entity
from minikafka_client import BrokerError, ClientError, ConfigEntry, ConfigSource, ResourceType
from minikafka_client.admin.bulk import try_describe_configs

_RESOURCES: Final = {
    "topics": (ResourceType.TOPIC, ConfigSource.DYNAMIC_TOPIC_CONFIG),
    "brokers": (ResourceType.BROKER, ConfigSource.DYNAMIC_BROKER_CONFIG),
    "broker-loggers": (ResourceType.BROKER_LOGGER, ConfigSource.DYNAMIC_BROKER_LOGGER_CONFIG),
    "client-metrics": (ResourceType.CLIENT_METRICS, ConfigSource.DYNAMIC_CLIENT_METRICS_CONFIG),
    "groups": (ResourceType.GROUP, ConfigSource.DYNAMIC_GROUP_CONFIG),
}
_TYPES: Final = (*_RESOURCES, *QUOTA_TYPES)
_NAME_OPTIONS: Final = {kind if kind == "client-metrics" else kind[:-1]: kind for kind in _TYPES}
_DEFAULT_OPTIONS: Final = {f"{kind[:-1]}-defaults": kind for kind in ("brokers", *QUOTA_TYPES)}
SYNTAX: Final = Syntax(
    "Describe or alter the configs of topics, brokers, groups, users, clients and IP addresses.",
    {
        **CONNECTION,
        **CONTROLLER,
        "describe": "print the configs that are set for the entity",
        "alter": "change the entity's configs",
        "all": "also print defaults and static configs",
        "entity-type TYPE": ", ".join(_TYPES),
        "entity-name NAME": "the entity's name",
        "entity-default": "select the default configs for all entities of --entity-type, instead "
        "of one named entity",
        "add-config K=V,K=[V,V]": "the configs to set",
        "add-config-file FILE": "a properties file with the configs to set",
        "delete-config K,K": "the configs to remove",
        **{
            f"{name} NAME": f"select the entity of type {kind} with this name"
            for name, kind in _NAME_OPTIONS.items()
        },
        **{
            name: f"select the default configs for all {kind}"
            for name, kind in _DEFAULT_OPTIONS.items()
        },
        "force": "has no effect",
    },
)
_OUTSIDE_BRACKETS: Final = r"(?=[^\]]*(?:\[|$))"


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    is_change = options.action(("describe", "alter")) == "alter"
    options.forbid("describe", "add-config", "delete-config")
    entity = _entity(options)
    if is_change and None in entity.values():
        raise UsageError("An entity name must be specified for every entity type")
    return run_async(_execute(options, entity, _changes(options) if is_change else None))


async def _execute(options: Options, entity: Entity, changes: Changes | None) -> int:
    kind, name = next(iter(entity.items()))
    try:
        async with connected_admin(options) as admin:
            if changes is None and kind in QUOTA_TYPES:
                await quotas_and_users.describe(admin, entity)
            elif changes is None:
                await _describe(admin, kind, name, everything="all" in options)
            elif kind in QUOTA_TYPES:
                await quotas_and_users.alter(admin, entity, changes)
            else:
                await _require_topic(admin, kind, name)
                await admin.alter_configs(_RESOURCES[kind][0], name or "", changes)
    except ClientError as error:
        # Kafka's tool repeats the arguments here, but they may contain a password.
        raise ToolError(f"Error while executing config command: {exception_text(error)}") from error
    if changes is not None:
        what = f"config for {kind[:-1]} {name}" if name else f"default config for {kind}"
        print(f"Completed updating {what}{'' if name else ' in the cluster'}.")
    return OK


def _entity(options: Options) -> Entity:
    kinds = options.values("entity-type")
    names = [value for name, value in options.given if name in ("entity-name", "entity-default")]
    flags = _NAME_OPTIONS | _DEFAULT_OPTIONS
    if short := sorted((flags[name], value) for name, value in options.given if name in flags):
        if kinds or names:
            raise UsageError(
                "--entity-{type,name,default} should not be used in conjunction with specific "
                "entity flags"
            )
        kinds, names = [kind for kind, _ in short], [name for _, name in short]
    if not kinds:
        raise UsageError("At least one entity type must be specified")
    if unknown := [kind for kind in kinds if kind not in _TYPES]:
        raise UsageError(
            f"Invalid entity type {unknown[0]}, the entity type must be one of {', '.join(_TYPES)}"
        )
    if len(kinds) > 1 and sorted(kinds) != ["clients", "users"]:
        raise UsageError("Only 'users' and 'clients' entity types may be specified together")
    if len(names) > len(kinds):
        raise UsageError("More entity names specified than entity types")
    if "" in names and kinds[0] not in _DEFAULT_OPTIONS.values():
        raise UsageError(f"--entity-default must not be specified with {kinds[0]}")
    if kinds == ["broker-loggers"] and not names:
        raise UsageError("An entity name must be specified with broker-loggers")
    return {**dict.fromkeys(kinds), **dict(zip(kinds, names, strict=False))}


def _changes(options: Options) -> Changes:
    options.forbid("add-config", "add-config-file")
    found: Changes = dict(file_properties(options.get("add-config-file")))
    if (text := options.get("add-config")) is not None:
        for pair in re.split("," + _OUTSIDE_BRACKETS, text.rstrip(",")):
            parts = re.split("=" + _OUTSIDE_BRACKETS, pair)
            if len(parts) != 2:
                raise UsageError(
                    "Invalid entity config: all configs to be added must be in the format "
                    '"key=val" or  "key=[val1,val2]" to group values which contain commas.'
                )
            found[parts[0].strip()] = re.sub(r"[\[\]]", "", parts[1]).strip()
    for keys in options.values("delete-config"):
        found |= {key.strip(): None for key in keys.split(",")}
    if not found:
        raise UsageError(
            "At least one of --add-config, --add-config-file, or --delete-config must be specified "
            "with --alter"
        )
    return found


async def _describe(admin: ScriptAdmin, kind: str, name: str | None, *, everything: bool) -> None:
    resource, dynamic = _RESOURCES[kind]
    known = await _names(admin, kind)
    if name and name not in known and not everything:
        print(f"The {kind[:-1]} '{name}' doesn't exist and doesn't have dynamic config.")
        return
    found = await try_describe_configs(admin, resource, known) if name is None else {}
    for each in known if name is None else [name]:
        if each:
            print(f"{'All' if everything else 'Dynamic'} configs for {kind[:-1]} {each} are:")
        else:
            print(f"Default configs for {kind} in the cluster are:")
        if each not in known:
            await _require_topic(admin, kind, each)
        configs = found[each] if each in found else await admin.describe_configs(resource, each)
        source = dynamic if each else ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG
        for _, entry in sorted(configs.items()):
            if everything or entry.source is source:
                print(_config_line(entry))


async def _require_topic(admin: ScriptAdmin, kind: str, name: str | None) -> None:
    """Raise `UNKNOWN_TOPIC_OR_PARTITION` if the entity is a topic that does not exist. Without this
    check, the SDK would retry the config request until its timeout.
    """
    if kind == "topics" and name:
        found = (await admin.describe_topics([name]))[name]
        if isinstance(found, BrokerError) and found.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise found


async def _names(admin: ScriptAdmin, kind: str) -> list[str]:
    """Return the names of all entities of one `--entity-type`, such as `topics`. For brokers, the
    list includes an empty name, which stands for the cluster-wide default configs.
    """
    if kind == "topics":
        return await admin.list_topics(internal=True)
    if kind.startswith("broker"):
        return [*(str(node.node_id) for node in sorted((await admin.describe_cluster()).nodes)), ""]
    names = {each.group_id for each in await admin.list_groups()} if kind == "groups" else set()
    try:
        names |= {name for _, name in await admin.list_config_resources(_RESOURCES[kind][0])}
    except BrokerError as error:
        if error.code not in (
            ErrorCode.UNSUPPORTED_VERSION,
            ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        ):
            raise
    return sorted(names)


def _config_line(entry: ConfigEntry) -> str:
    def assignment(name: str, value: str | None) -> str:
        return f"{name}={'null' if value is None else value}"

    synonyms = ", ".join(f"{source.name}:{assignment(k, v)}" for k, v, source in entry.synonyms)
    return (
        f"  {assignment(entry.name, entry.value)} sensitive={str(entry.is_sensitive).lower()} "
        f"synonyms={{{synonyms}}}"
    )
