"""`kafka-leader-election`, which runs preferred and unclean leader elections."""

from collections.abc import Mapping, Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.cli.notation.partition_files import read_partitions
from minikafka.operations import Survey, describe_topics, partitions_of
from minikafka.operations.elections import elect_leaders, plan_elections
from minikafka.operations.topics import partition_name
from minikafka.scripts.admin import connected_admin
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import CONNECTION, Options, Syntax
from minikafka_client import BrokerError, ClientError, ErrorCode, Timeout, TopicPartition

SYNTAX: Final = Syntax(
    "Elect new leaders for partitions.",
    {
        **CONNECTION,
        "election-type TYPE": "preferred, or unclean, which can lose records",
        "topic NAME": "the topic of --partition",
        "partition NUMBER": "the only partition to elect a leader for",
        "all-topic-partitions": "elect a leader for every partition that needs one",
        "path-to-json-file FILE": 'a file such as {"partitions": [{"topic": "t", "partition": 0}]}',
    },
    {"admin.config": "command-config"},
)
_SELECTIONS: Final = ("topic", "all-topic-partitions", "path-to-json-file")


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    required = ["bootstrap-server", "election-type", *(["partition"] if "topic" in options else [])]
    if missing := [name for name in required if name not in options]:
        raise UsageError(f"Missing required option(s): {', '.join(missing)}")
    kind = options.require("election-type")
    if kind.upper() not in ("PREFERRED", "UNCLEAN"):
        raise UsageError(f"Cannot parse argument '{kind}' of option election-type")
    return run_async(_execute(options, kind.upper(), _selection(options)))


def _selection(options: Options) -> list[TopicPartition] | None:
    """Return the partitions that the options name, or None for all partitions."""
    if sum(name in options for name in _SELECTIONS) != 1:
        raise UsageError(
            f"One and only one of the following options is required: {', '.join(_SELECTIONS)}"
        )
    if "topic" in options:
        return [TopicPartition(options.require("topic"), options.integer("partition"))]
    if "partition" in options:
        raise UsageError("Option partition is only allowed if topic is used")
    path = options.get("path-to-json-file")
    return None if path is None else sorted(read_partitions(path))


async def _execute(options: Options, kind: str, named: list[TopicPartition] | None) -> int:
    try:
        async with connected_admin(options) as admin:
            await _elect(Survey(admin, admin.timeout_s), kind, named)
    except ClientError as error:
        if isinstance(error, Timeout):
            print("Timeout waiting for election results")
        elif (
            isinstance(error, BrokerError) and error.code is ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        ):
            print("Not authorized to perform leader election")
        raise ToolError(exception_text(error)) from error
    return OK


async def _elect(survey: Survey, kind: str, named: list[TopicPartition] | None) -> None:
    if named is None:
        selected = partitions_of(await describe_topics(survey))
    else:
        _require_no_errors(kind, await _unknown(survey, named))
        selected = named
    planned = await plan_elections(survey, selected, unclean=kind == "UNCLEAN")
    if held := await elect_leaders(survey, planned, unclean=kind == "UNCLEAN"):
        names = ", ".join(partition_name(each.topic_partition) for each in held)
        print(f"Successfully completed leader election ({kind}) for partitions {names}")
    if needless := [partition_name(each) for each in named or () if each not in planned]:
        print(f"Valid replica already elected for partitions {', '.join(needless)}")
    _require_no_errors(kind, {g.subject: g.error or ClientError(g.reason) for g in survey.gaps})


async def _unknown(survey: Survey, named: list[TopicPartition]) -> dict[str, ClientError]:
    """Return an error for each partition that does not exist or cannot be described."""
    topics = await describe_topics(survey, {each.topic for each in named}, if_exists=True)
    refused = {gap.subject: gap.error for gap in survey.gaps}
    errors = {}
    for each in sorted(set(named) - set(partitions_of(topics))):
        name = partition_name(each)
        what = f"partition as {name}" if each.topic in topics else f"topic as {each.topic}"
        unknown = BrokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, name, f"No such {what}")
        errors[name] = refused.get(each.topic) or unknown
    return errors


def _require_no_errors(kind: str, errors: Mapping[str, ClientError]) -> None:
    for name, error in errors.items():
        reason = exception_text(error)
        print(f"Error completing leader election ({kind}) for partition: {name}: {reason}")
    if errors:
        raise ToolError(f"{len(errors)} replica(s) could not be elected")
