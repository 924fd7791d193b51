"""The options of `kafka-consumer-groups`, and its actions that list and delete groups."""

from collections.abc import Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, UsageError
from minikafka.scripts.admin import ScriptAdmin, connected_admin
from minikafka.scripts.consumer_groups.descriptions import describe
from minikafka.scripts.consumer_groups.offsets import RESET_OPTIONS, delete_offsets, reset_offsets
from minikafka.scripts.consumer_groups.selection import consumer_groups, selected_groups
from minikafka.scripts.java import exception_text, message_of
from minikafka.scripts.options import CONNECTION, Options, Syntax
from minikafka_client import ClientError

SYNTAX: Final = Syntax(
    "List, describe and delete consumer groups, and manage their offsets.",
    {
        **CONNECTION,
        "list": "list the groups",
        "describe": "describe groups",
        "delete": "delete groups",
        "reset-offsets": "reset the offsets of groups that have no members; this is only a "
        "preview unless --execute is given",
        "delete-offsets": "delete a group's offsets for the topics given with --topic",
        "group ID": "a group; may be repeated",
        "all-groups": "select all groups",
        "topic NAME:0,1": "a topic, optionally with partitions; may be repeated",
        "all-topics": "select all partitions in which the group has offsets",
        "offsets": "describe the offsets and the lag (the default)",
        "members": "describe the members",
        "state [STATES]": "with --describe, show the group's state; with --list, show each "
        "group's state, and list only the groups in STATES if given",
        "type [TYPES]": "with --list, show each group's type, and list only the groups of TYPES "
        "if given",
        "verbose": "also describe epochs and assignments",
        "timeout MS": "the time limit of each request",
        "dry-run": "only print the new offsets (the default)",
        "execute": "commit the new offsets",
        "export": "print the new offsets as CSV",
        **RESET_OPTIONS,
        "new-consumer": "has no effect",
    },
)
_TIMEOUT_MS: Final = 30_000
_STATES: Final = (
    "PreparingRebalance",
    "CompletingRebalance",
    "Stable",
    "Dead",
    "Empty",
    "Assigning",
    "Reconciling",
)


def run(words: Sequence[str]) -> int:
    options = SYNTAX.parse(words)
    options.require("bootstrap-server")
    action = options.action(_ACTIONS)
    options.forbid("group", "all-groups", "list")
    options.forbid("topic", "list", "describe", "delete")
    options.forbid("dry-run", "execute")
    if action == "delete-offsets" and not ("group" in options and "topic" in options):
        raise UsageError("Option [delete-offsets] takes the following options: [topic], [group]")
    if action != "list" and "group" not in options and "all-groups" not in options:
        raise UsageError(f"Option [{action}] takes one of these options: [all-groups], [group]")
    return run_async(_execute(options, action))


async def _execute(options: Options, action: str) -> int:
    """Run an action of `kafka-consumer-groups`, such as `--list`. If the cluster returns an error,
    print it but still return the exit status 0, as Kafka's tool does.
    """
    try:
        async with connected_admin(options, options.integer("timeout", _TIMEOUT_MS)) as admin:
            await _ACTIONS[action](admin, options)
    except ClientError as error:
        reason = message_of(error) if action == "reset-offsets" else exception_text(error)
        print(f"\nError: Executing consumer group command failed due to {reason}")
    return OK


async def _list(admin: ScriptAdmin, options: Options) -> None:
    states = _choices(options, "state", _STATES)
    types = _choices(options, "type", ("Consumer", "Classic"))
    rows = [
        {"group": each.group_id, "type": each.group_type.title(), "state": each.state}
        for each in await consumer_groups(admin)
        if (not states or each.state.lower() in states)
        and (not types or each.group_type.lower() in types)
    ]
    columns = [name for name in ("type", "state") if name in options]
    if not columns:
        print("".join(f"{row['group']}\n" for row in rows), end="")
        return
    width = max([15, *(len(row["group"]) for row in rows)]) + 10
    for row in ({"group": "GROUP", "type": "TYPE", "state": "STATE"}, *rows):
        print(row["group"].ljust(width), *(row[name].ljust(20) for name in columns))


def _choices(options: Options, name: str, valid: Sequence[str]) -> set[str]:
    text = options.get(name)
    chosen = {word.strip().lower() for word in text.split(",")} if text else set()
    if not chosen <= {each.lower() for each in valid}:
        raise UsageError(f"Invalid {name} list '{text}'. Valid {name}s are: {', '.join(valid)}")
    return chosen


async def _delete(admin: ScriptAdmin, options: Options) -> None:
    deleted, failures = [], []
    for group in await selected_groups(admin, options):
        try:
            await admin.delete_group(group)
            deleted.append(f"'{group}'")
        except ClientError as error:
            reason = exception_text(error)
            failures.append(f"* Group '{group}' could not be deleted due to: {reason}")
    if not failures:
        print(f"Deletion of requested consumer groups ({', '.join(deleted)}) was successful.")
        return
    print("\nError: Deletion of some consumer groups failed:", *failures, sep="\n")
    if deleted:
        print(f"\nThese consumer groups were deleted successfully: {', '.join(deleted)}")


_ACTIONS: Final = {
    "list": _list,
    "describe": describe,
    "delete": _delete,
    "reset-offsets": reset_offsets,
    "delete-offsets": delete_offsets,
}
