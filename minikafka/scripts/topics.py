"""`kafka-topics`, which creates, lists, describes, extends and deletes topics."""

import re
import sys
from collections.abc import Sequence
from functools import partial
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import FAILED, OK, ToolError, UsageError
from minikafka.operations.changes import Outcome, try_steps
from minikafka.operations.topic_changes import delete_topics
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.ids import uuid_text
from minikafka.scripts.admin import ScriptAdmin, connected_admin
from minikafka.scripts.java import log_error, message_of
from minikafka.scripts.options import CONNECTION, Options, Syntax, is_integer, topic_pattern
from minikafka.scripts.topic_descriptions import PARTITION_FILTERS, print_descriptions
from minikafka_client import BrokerError, ClientError, NewTopic, Timeout, TopicDescription

SYNTAX: Final = Syntax(
    "Create, delete, describe, or change a topic.",
    {
        **CONNECTION,
        "list": "list the topics",
        "describe": "describe topics and their partitions",
        "create": "create a topic",
        "alter": "add partitions to topics",
        "delete": "delete topics",
        "topic NAME": "the topic; except with --create, this is a regular expression",
        "topic-id ID": "the id of the topic to describe",
        "partitions COUNT": "the number of partitions",
        "replication-factor COUNT": "the number of replicas of each partition",
        "replica-assignment 1:2,2:3": "the brokers of each partition",
        "config KEY=VALUE": "a config of the new topic; may be repeated",
        "if-exists": "do not fail if the topic is missing",
        "if-not-exists": "do not fail if the topic exists",
        "exclude-internal": "omit internal topics",
        "topics-with-overrides": "describe only topics that override a default config, and omit "
        "their partitions",
        **{
            name: f"describe only {name.removesuffix('-partitions')} partitions"
            for name in PARTITION_FILTERS
        },
        "partition-size-limit-per-response N": "has no effect on the output",
    },
)
_ACTIONS_OF_OPTION: Final = {
    "config": ("create",),
    "partitions": ("create", "alter"),
    "replication-factor": ("create",),
    "replica-assignment": ("create", "alter"),
    "if-exists": ("alter", "delete", "describe"),
    "if-not-exists": ("create",),
    "exclude-internal": ("list", "describe"),
    **dict.fromkeys((*PARTITION_FILTERS, "topics-with-overrides"), ("describe",)),
}
_MAX_REPLICAS: Final = 32767


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    action = options.action(_ACTIONS)
    _check(options, action)
    return run_async(_execute(options, action))


def _check(options: Options, action: str) -> None:
    if "bootstrap-server" not in options:
        raise UsageError("--bootstrap-server must be specified")
    if action not in ("list", "describe"):
        options.require("topic")
    elif "if-exists" in options and "topic" not in options and "topic-id" not in options:
        raise UsageError("--topic or --topic-id is required to describe a topic")
    if action == "alter":
        if "config" in options:
            raise UsageError("--config can't be used with --alter; use kafka-configs instead")
        options.require("partitions")
    for name, actions in _ACTIONS_OF_OPTION.items():
        if action not in actions:
            options.forbid(name, action)
    if action == "create":
        options.forbid("replica-assignment", "partitions", "replication-factor")
    options.forbid("topics-with-overrides", *PARTITION_FILTERS)


async def _execute(options: Options, action: str) -> int:
    try:
        async with connected_admin(options) as admin:
            await _ACTIONS[action](admin, options)
    except (ClientError, ToolError) as error:
        waited = "Timed out waiting for a node assignment: " if isinstance(error, Timeout) else ""
        print(f"Error while executing topic command : {waited}{message_of(error)}")
        # Kafka also logs the exception, and init scripts search stderr for its name.
        log_error(error)
        return FAILED
    return OK


async def _list(admin: ScriptAdmin, options: Options) -> None:
    print("\n".join(await _matching(admin, options)))


async def _describe(admin: ScriptAdmin, options: Options) -> None:
    topic_id = options.get("topic-id")
    names = None if topic_id else await _selected(admin, options)
    topics = [
        topic
        for topic in (await admin.describe_topics(names)).values()
        if isinstance(topic, TopicDescription) and topic_id in (None, uuid_text(topic.topic_id))
    ]
    if topic_id and not topics and "if-exists" not in options:
        raise ToolError(f"TopicId '{topic_id}' does not exist as expected")
    await print_descriptions(admin, topics, options)


async def _create(admin: ScriptAdmin, options: Options) -> None:
    name = options.require("topic")
    partitions, factor = options.integer("partitions"), options.integer("replication-factor")
    topic = NewTopic(name, partitions, factor, _configs(options), _assignment(options))
    if "." in name or "_" in name:
        print(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore "
            "('_') could collide. To avoid issues it is best to use either, but not both."
        )
    if "replication-factor" in options and not 1 <= factor <= _MAX_REPLICAS:
        raise UsageError(f"The replication factor must be between 1 and {_MAX_REPLICAS} inclusive")
    if "partitions" in options and partitions < 1:
        raise UsageError("The partitions must be greater than 0")
    try:
        await admin.create_topic(topic)
    except BrokerError as error:
        if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS or "if-not-exists" not in options:
            raise
    else:
        print(f"Created topic {name}.")


async def _alter(admin: ScriptAdmin, options: Options) -> None:
    count, assignment = options.integer("partitions"), _assignment(options)
    steps = {}
    for name in await _selected(admin, options):
        added = None
        if assignment is not None:
            added = list(assignment.values())[len((await admin.describe_topic(name)).partitions) :]
        steps[name] = partial(admin.create_partitions, name, count, assignments=added)
    _check_outcome(await try_steps(steps), "altered")


async def _delete(admin: ScriptAdmin, options: Options) -> None:
    names = await _selected(admin, options)
    _check_outcome(await delete_topics(admin, names, if_exists=True), "deleted")


def _check_outcome(outcome: Outcome, verb: str) -> None:
    """Raise the first error, as Kafka's tool does after it has tried every topic."""
    for error in outcome.errors.values():
        if outcome.done:
            print(f"WARN These topics were {verb}: {', '.join(outcome.done)}", file=sys.stderr)
        raise error


async def _matching(admin: ScriptAdmin, options: Options) -> list[str]:
    text = options.get("topic")
    pattern = topic_pattern(".*" if text is None else text)
    names = await admin.list_topics(internal="exclude-internal" not in options)
    return [name for name in names if pattern.fullmatch(name)]


async def _selected(admin: ScriptAdmin, options: Options) -> list[str]:
    names = await _matching(admin, options)
    if not names and options.get("topic") and "if-exists" not in options:
        raise ToolError(f"Topic '{options.get('topic')}' does not exist as expected")
    return names


def _configs(options: Options) -> dict[str, str]:
    pairs = [re.split(r"\s*=\s*", each.strip()) for each in options.values("config")]
    if any(len(pair) != 2 or not pair[1] for pair in pairs):
        raise UsageError(
            "requirement failed: Invalid topic config: all configs to be added must be in the "
            'format "key=val".'
        )
    return dict(pairs)


def _assignment(options: Options) -> dict[int, list[int]] | None:
    text = options.get("replica-assignment")
    if not text:
        return None
    lists = [each.split(":") for each in text.replace(" ", "").split(",")]
    if wrong := [word for words in lists for word in words if not is_integer(word)]:
        raise UsageError(f'For input string: "{wrong[0]}"')
    return {partition: list(map(int, words)) for partition, words in enumerate(lists)}


_ACTIONS: Final = {
    "list": _list,
    "describe": _describe,
    "create": _create,
    "alter": _alter,
    "delete": _delete,
}
