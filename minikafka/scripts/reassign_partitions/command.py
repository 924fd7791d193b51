"""The options and the actions of `kafka-reassign-partitions`."""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import FAILED, OK, ToolError, UsageError
from minikafka.cli.notation.partition_files import (
    ANY_DIRECTORY,
    partitions_document,
    read_reassignment,
    read_topics,
)
from minikafka.cli.terminal.output import print_message
from minikafka.operations import Survey
from minikafka.operations.cluster import list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.reassignments import (
    Move,
    Replicas,
    cancel_moves,
    list_moves,
    moves_to,
    plan_moves,
    read_replica_state,
)
from minikafka.operations.throttles import remove_throttles, start_with_throttle
from minikafka.operations.topics import partition_name
from minikafka.runtime.printable import printable
from minikafka.scripts.admin import ScriptAdmin, connected_admin
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import CONNECTION, CONTROLLER, Options, Syntax, is_integer
from minikafka.scripts.reassign_partitions.directories import (
    Locations,
    move_to_directories,
    remove_directory_throttles,
    set_directory_throttle,
)
from minikafka_client import BrokerError, ClientError, ErrorCode, TopicPartition

_PLAN: Final = "reassignment-json-file"
_DIRECTORY_THROTTLE: Final = "replica-alter-log-dirs-throttle"
_SAME_FACTOR: Final = "disallow-replication-factor-change"
SYNTAX: Final = Syntax(
    "Move the replicas of partitions between brokers and log directories.",
    {
        **CONNECTION,
        **CONTROLLER,
        "generate": "print a plan, and change nothing",
        "execute": "start the reassignments of a plan",
        "verify": "print the status of a plan, and remove its throttles if it has finished",
        "cancel": "cancel the reassignments of a plan",
        "list": "list the running reassignments",
        "topics-to-move-json-file FILE": 'a file such as {"topics": [{"topic": "t"}]}',
        "broker-list ID,ID": "the brokers on which --generate places the replicas",
        "disable-rack-aware": "ignore the brokers' racks",
        f"{_PLAN} FILE": "the plan, in the format that --generate prints",
        "additional": "start although reassignments are running, or change their throttle",
        "throttle RATE": "the bytes per second to copy between brokers",
        f"{_DIRECTORY_THROTTLE} RATE": "the bytes per second to copy between log directories",
        _SAME_FACTOR: "refuse a plan that changes a replication factor",
        "timeout MS": "how long to wait for moves between log directories to start",
        "preserve-throttles": "keep the throttles after --verify or --cancel",
    },
)
_REQUIRED_AND_OPTIONAL: Final[Mapping[str, tuple[list[str], list[str]]]] = {
    "generate": (["topics-to-move-json-file", "broker-list"], ["disable-rack-aware"]),
    "execute": ([_PLAN], ["additional", "throttle", _DIRECTORY_THROTTLE, _SAME_FACTOR, "timeout"]),
    "verify": ([_PLAN], ["preserve-throttles"]),
    "cancel": ([_PLAN], ["bootstrap-controller", "preserve-throttles", "timeout"]),
    "list": ([], ["bootstrap-controller"]),
}
_TIMEOUT_MS: Final = 10_000
_ALREADY_RUNNING: Final = (
    "Cannot execute because there is an existing partition assignment.  Use --additional to "
    "override this and create a new partition assignment in addition to the existing one. The "
    "--additional flag can also be used to change the throttle by resubmitting the current "
    "reassignment."
)

_Assignment = Mapping[TopicPartition, list[int]]


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    action = options.action(_REQUIRED_AND_OPTIONAL)
    required, optional = _REQUIRED_AND_OPTIONAL[action]
    for name in required:
        options.require(name)
    for name, _ in options.given:
        if name not in (action, "bootstrap-server", "command-config", *required, *optional):
            raise UsageError(f'Option "[{name}]" can\'t be used with action "[{action}]"')
    return run_async(_run(action, options))


async def _run(action: str, options: Options) -> int:
    """Run an action. Like Kafka's tool, print errors other than usage errors on stdout."""
    try:
        async with connected_admin(options) as admin:
            return await _Actions(admin, options).run(action)
    except UsageError:
        raise
    except ClientError as error:
        print(printable(f"Error: {exception_text(error)}"))
    except (OperationError, ToolError) as error:
        print(printable(f"Error: {error}"))
    return FAILED


class _Actions:
    """The actions of the script. Each one returns the exit status."""

    def __init__(self, admin: ScriptAdmin, options: Options) -> None:
        self._admin = admin
        self._survey = Survey(admin, admin.timeout_s)
        self._options = options
        self._timeout_ms = options.integer("timeout", _TIMEOUT_MS)

    async def run(self, action: str) -> int:
        actions = {
            "generate": self._generate,
            "execute": self._execute,
            "verify": self._verify,
            "cancel": self._cancel,
            "list": self._list,
        }
        status = await actions[action]()
        self._require_no_gaps()
        return status

    async def _generate(self) -> int:
        topics = set(read_topics(self._options.require("topics-to-move-json-file")))
        broker_ids = _broker_ids(self._options.require("broker-list"))
        now = await read_replica_state(self._survey)
        _require_topics(now, topics)
        if "disable-rack-aware" in self._options:
            now = now._replace(brokers=[each._replace(rack=None) for each in now.brokers])
        if len({each.rack is None for each in now.brokers if each.node_id in broker_ids}) > 1:
            raise ToolError("Not all brokers have rack information. Add --disable-rack-aware.")
        current = {each: now.settled(each) for each in now.states if each.topic in topics}
        factors = {each: len(replicas) for each, replicas in current.items()}
        moves = plan_moves(
            self._survey, now, factors, broker_ids, balance=True, receivers=broker_ids
        )
        self._require_no_gaps()
        proposed = current | {move.topic_partition: move.after for move in moves}
        print(f"Current partition replica assignment\n{await self._located_json(current)}\n")
        print(f"Proposed partition reassignment configuration\n{_json(proposed, Locations({}))}")
        return OK

    async def _execute(self) -> int:
        options, survey = self._options, self._survey
        throttle, directory_throttle = map(options.integer, ("throttle", _DIRECTORY_THROTTLE))
        targets, directories = read_reassignment(options.require(_PLAN))
        now = await read_replica_state(survey)
        if now.moving and "additional" not in options:
            print(_ALREADY_RUNNING)
            return FAILED
        moves = self._plan(now, targets)
        locations = await Locations.read(survey, directories)
        self._require_no_gaps()
        locations.require_directories(directories)
        rollback = await self._located_json({move.topic_partition: move.before for move in moves})
        print(f"Current partition replica assignment\n\n{rollback}\n")
        print(f"Save this to use as the --{_PLAN} option during rollback")
        if max(throttle, directory_throttle) >= 0:
            print(
                "Warning: You must run --verify periodically, until the reassignment completes, "
                "to ensure the throttle is removed."
            )
        await start_with_throttle(survey, moves, throttle if throttle >= 0 else None, print_message)
        if throttle >= 0:
            print(f"The inter-broker throttle limit was set to {throttle} B/s")
        if directory_throttle >= 0:
            await set_directory_throttle(survey, directories, directory_throttle)
            print(f"The replica-alter-dir throttle limit was set to {directory_throttle} B/s")
        print(f"Successfully started partition reassignment{_s(targets)} for {_names(targets)}")
        await move_to_directories(self._admin, directories, self._timeout_ms)
        return OK

    def _plan(self, now: Replicas, targets: _Assignment) -> list[Move]:
        """Check a plan, and return a move for each of its partitions. That includes the partitions
        whose target does not change, because the throttle applies to them too.
        """
        if not targets:
            raise ToolError("Partition reassignment list cannot be empty")
        named = {broker_id for replicas in targets.values() for broker_id in replicas}
        if unknown := named - {broker.node_id for broker in now.brokers}:
            raise ToolError(f"Unknown broker id {min(unknown)}")
        _require_topics(now, {each.topic for each in targets})
        if missing := targets.keys() - now.states.keys():
            raise _not_found(f"Unable to find partition: {_names(missing)}")
        resized = [each for each in targets if len(targets[each]) != len(now.settled(each))]
        if resized and _SAME_FACTOR in self._options:
            raise ToolError(f"The plan changes the replication factor of {_names(resized)}")
        moves = now.moving | {m.topic_partition: m for m in moves_to(self._survey, now, targets)}
        # The controller would reject even an unchanged assignment that names a cordoned broker.
        return [
            moves.get(each, Move(each, after, after))
            for each, after in targets.items()
            if now.cordoned.isdisjoint(after)
        ]

    async def _verify(self) -> int:
        targets, directories = read_reassignment(self._options.require(_PLAN))
        now = await read_replica_state(self._survey)
        locations = await Locations.read(self._survey, directories)
        self._require_no_gaps()
        print("Status of partition reassignment:")
        for each, target in sorted(targets.items()):
            print(_status(now, each, target))
        print("\n".join(locations.status(*each) for each in sorted(directories.items())))
        settled = locations.current.keys() - locations.future.keys()
        if not now.moving and directories.keys() <= settled:
            await self._clear_throttles(targets)
        return OK

    async def _cancel(self) -> int:
        options = self._options
        targets, directories = read_reassignment(options.require(_PLAN))
        if "bootstrap-controller" in options and (
            directories or "preserve-throttles" not in options
        ):
            raise UsageError(
                "with --bootstrap-controller, --cancel needs --preserve-throttles and a plan "
                "without log directories"
            )
        moving = {p: move for p, move in (await list_moves(self._survey)).items() if p in targets}
        # A broker that is down must not prevent the cancellation of a move to that broker.
        locations = await Locations.read(self._survey, directories)
        # A client of the controller cannot ask the brokers about damage.
        await cancel_moves(
            self._survey, moving.values(), check="bootstrap-controller" not in options
        )
        if moving:
            print(f"Successfully cancelled partition reassignment{_s(moving)} for:", _names(moving))
        else:
            print("None of the specified partition reassignments are active.")
        dropped = {(broker_id, p) for p, move in moving.items() for broker_id in move.adding}
        if origins := locations.origins(directories.keys() - dropped):
            await move_to_directories(self._admin, origins, self._timeout_ms)
        else:
            print("None of the specified partition moves are active.", end="")
        await self._clear_throttles(targets)
        return OK

    async def _list(self) -> int:
        found = await self._admin.list_partition_reassignments()
        print("Current partition reassignments:" if found else "No partition reassignments found.")
        for each, reassignment in sorted(found.items()):
            parts = zip(("replicas", "adding", "removing"), reassignment, strict=True)
            print(f"{partition_name(each)}:", *(f"{t}: {_joined(ids)}." for t, ids in parts if ids))
        return OK

    async def _clear_throttles(self, targets: _Assignment) -> None:
        if "preserve-throttles" in self._options:
            return
        brokers = [each.node_id for each in await list_brokers(self._survey) if not each.is_fenced]
        topics = sorted({each.topic for each in targets})
        print(f"Clearing broker-level throttles on broker{_s(brokers)} {_joined(brokers)}")
        print(f"Clearing topic-level throttles on topic{_s(topics)} {_joined(topics)}")
        moves = [Move(each, replicas, replicas) for each, replicas in targets.items()]
        for message in await remove_throttles(self._survey, targets, moves):
            print_message(message)
        await remove_directory_throttles(self._survey, brokers)

    async def _located_json(self, assignment: _Assignment) -> str:
        """Format an assignment with the present directory of each replica, where it is known."""
        replicas = [(broker_id, p) for p, ids in assignment.items() for broker_id in ids]
        return _json(assignment, await Locations.read(Survey(self._admin), replicas))

    def _require_no_gaps(self) -> None:
        if gaps := self._survey.gaps:
            raise ToolError("; ".join(map(str, gaps)))


def _status(now: Replicas, topic_partition: TopicPartition, target: list[int]) -> str:
    name = partition_name(topic_partition)
    if topic_partition in now.moving:
        return f"Reassignment of partition {name} is still in progress."
    replicas = now.settled(topic_partition) if topic_partition in now.states else []
    if replicas == target:
        return f"Reassignment of partition {name} is completed."
    return (
        f"There is no active reassignment of partition {name}, but replica set is "
        f"{_joined(replicas)} rather than {_joined(target)}."
    )


def _json(assignment: _Assignment, locations: Locations) -> str:
    document = partitions_document("replicas", dict(sorted(assignment.items())))
    for entry, each in zip(document["partitions"], sorted(assignment), strict=True):
        entry["log_dirs"] = [
            locations.current.get((broker_id, each), ANY_DIRECTORY)
            for broker_id in assignment[each]
        ]
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False)


def _broker_ids(text: str) -> list[int]:
    words = [word.strip() for word in text.rstrip(",").split(",")]
    if not all(map(is_integer, words)):
        raise ToolError(f"--broker-list must be broker ids, such as 1,2,3, and not {text}")
    ids = list(map(int, words))
    if twice := sorted({each for each in ids if ids.count(each) > 1}):
        raise ToolError(f"Broker list contains duplicate entries: {twice}")
    return ids


def _require_topics(now: Replicas, topics: set[str]) -> None:
    if missing := topics - {each.topic for each in now.states}:
        raise _not_found(f"Topic {min(missing)} not found.")


def _not_found(message: str) -> BrokerError:
    return BrokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, message=message)


def _names(partitions: Iterable[TopicPartition]) -> str:
    return _joined(map(partition_name, sorted(partitions)))


def _joined(items: Iterable[object]) -> str:
    return ",".join(map(str, items))


def _s(items: Collection[object]) -> str:
    """Return the ending of a noun that names the items."""
    return "" if len(items) == 1 else "s"
