"""Implements the actions of `minikafka cluster` that add and remove brokers and controllers."""

from __future__ import annotations

import re
from argparse import Namespace

from minikafka.cli.commands.partitions.moving import (
    finish,
    plan_json,
    plan_summary,
    print_plan,
)
from minikafka.cli.exits import ToolError, UsageError
from minikafka.cli.notation.node_files import controller_listeners, read_node_settings
from minikafka.cli.terminal.confirmation import confirm
from minikafka.cli.terminal.output import joined, print_json, print_message
from minikafka.operations import Survey, cluster_overview, voters
from minikafka.operations.reassignments import read_replica_state
from minikafka.operations.retirement import finish_retirement, plan_retirement
from minikafka.operations.throttles import start_with_throttle
from minikafka.protocol.json_form import uuid_text
from minikafka.wording import counted

_Listeners = dict[str, tuple[str, int]]


async def retire(survey: Survey, options: Namespace) -> None:
    """Decommission a broker: move all replicas off the broker, and unregister it if it is stopped.
    With `--dry-run`, only print the planned reassignments.

    It is safe to run this action again, for example after stopping the broker.
    """
    node = options.node
    now = await read_replica_state(survey)
    moves = plan_retirement(survey, now, node, allow_fewer_replicas=options.allow_fewer_replicas)
    if not options.json:
        print_plan(moves)
    summary = await plan_summary(survey, moves) if moves else "no replicas that need to move"
    what = f"Broker {node} holds {summary}"
    is_unregistered = False
    try:
        if options.dry_run:
            print_message(f"{what}.")
            return
        await confirm(
            f"{what}. The broker will be unregistered once it is empty and stopped.",
            yes=options.yes,
        )
        changed = {move.topic_partition for move in moves}
        under_way = [m for p, m in now.moving.items() if node in m.before and p not in changed]
        if all_moves := [*moves, *under_way]:
            await start_with_throttle(survey, all_moves, options.throttle, print_message)
            await finish(
                survey, all_moves, [move.topic_partition for move in all_moves], options.throttle
            )
        if survey.gaps:
            raise ToolError(
                f"broker {node} was not unregistered, because it may hold the only copy of the "
                "partitions listed above"
            )
        is_unregistered = await finish_retirement(survey, node)
    finally:
        if options.json:
            print_json({**plan_json(moves), "broker": node, "unregistered": is_unregistered})
    if is_unregistered:
        print_message(f"Broker {node} is unregistered.")
    else:
        print_message(
            f"Broker {node} holds no replicas. Stop the broker, then run this command again to "
            "unregister it."
        )
    await _mention_voter(survey, node)


async def add_voter(survey: Survey, options: Namespace) -> None:
    """Add a controller that already replicates the metadata log to the set of voters."""
    if options.node_config is not None:
        settings = read_node_settings(options.node_config)
        node, listeners = settings.node_id, controller_listeners(settings)
        if options.node not in (None, node):
            raise UsageError(
                f"{options.node_config} configures node {node}, not node {options.node}"
            )
    elif options.node is None:
        raise UsageError("--listener needs the node's ID")
    else:
        node, listeners = options.node, _listeners(options.listeners)
    directory_id = await voters.add_voter(survey, node, listeners)
    if options.json:
        print_json({"nodeId": node, "directoryId": uuid_text(directory_id)})


def _listeners(words: list[str]) -> _Listeners:
    found = {}
    for word in ",".join(words).split(","):
        parts = re.fullmatch(r"([\w-]+)://\[?([^\[\]/]+?)\]?:([0-9]{1,5})", word.strip())
        if parts is None:
            raise UsageError(
                f"invalid --listener {word}: expected NAME://HOST:PORT, such as "
                "CONTROLLER://host:9093"
            )
        found[parts[1].upper()] = (parts[2], int(parts[3]))
    return found


async def remove_voter(survey: Survey, options: Namespace) -> None:
    """Remove a voter from the quorum, provided that the remaining voters can form a majority."""
    node = options.node
    voter, staying = await voters.plan_voter_removal(survey, node)
    spare = (len(staying) - 1) // 2
    await confirm(
        f"This removes voter {node}. The remaining voters ({joined(staying)}) can tolerate "
        f"{counted(spare, 'failure')}.",
        yes=options.yes,
    )
    await voters.remove_voter(survey, voter)
    if options.json:
        print_json(
            {"nodeId": node, "directoryId": uuid_text(voter.directory_id), "voters": staying}
        )


async def unregister_controller(survey: Survey, options: Namespace) -> None:
    """Remove a controller's registration, so that it no longer limits the feature levels."""
    node = options.node
    await confirm(
        f"This unregisters controller {node}. Feature levels can then be raised beyond those that "
        "it supports.",
        yes=options.yes,
    )
    await survey.admin.unregister_controller(node)
    if options.json:
        print_json({"nodeId": node, "unregistered": True})
    print_message(f"Controller {node} is unregistered. If it is running, it will register again.")
    await _mention_voter(survey, node)


async def _mention_voter(survey: Survey, node: int) -> None:
    quorum = (await cluster_overview(survey.for_optional_data())).quorum
    if quorum is not None and any(voter.replica_id == node for voter in quorum.voters):
        print_message(
            f"Node {node} is also a voter. To remove it from the quorum, run `minikafka cluster "
            f"remove-voter {node}`."
        )
