"""Argument parser for `minikafka cluster`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.commands.partitions.arguments import add_throttle, broker_ids
from minikafka.cli.connecting.arguments import add_admin_connection, add_yes


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka cluster", description="Show the state of a cluster, and add or remove nodes."
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")
    actions.add_parser(
        "health", help="check the cluster's health; exit with status 1 if there is a problem"
    )
    actions.add_parser(
        "describe", help="show the cluster id, the brokers and the active controller"
    )
    features = actions.add_parser("features", help="show or change the feature levels")
    changes = features.add_mutually_exclusive_group()
    for option, does in (("--upgrade", "raise"), ("--downgrade", "lower")):
        changes.add_argument(
            option,
            action="extend",
            nargs="+",
            metavar="FEATURE=LEVEL",
            help=f"{does} the finalized level of these features",
        )
    actions.add_parser("quorum", help="show the leader, voters and observers of the metadata log")
    directories = actions.add_parser(
        "log-dirs", help="show the log directories and the size of each replica"
    )
    versions = actions.add_parser(
        "api-versions", help="show the APIs and versions that each broker supports"
    )
    for action in (directories, versions):
        action.add_argument(
            "--broker",
            dest="brokers",
            type=int,
            action="append",
            metavar="ID",
            help="show only this broker; may be repeated",
        )
    directories.add_argument(
        "--topic", dest="topics", action="append", help="show only this topic; may be repeated"
    )
    _add_retiring(
        actions.add_parser(
            "retire", help="decommission brokers: move their replicas away and unregister them"
        )
    )
    _add_new_voter(
        actions.add_parser("add-voter", help="add a running controller to the quorum's voters")
    )
    removing = actions.add_parser("remove-voter", help="remove a voter from the quorum")
    removing.add_argument("node", type=int, metavar="ID", help="the node id of the voter")
    add_yes(removing)
    unregistering = actions.add_parser(
        "unregister-controller", help="remove the registration of a decommissioned controller"
    )
    unregistering.add_argument("node", type=int, metavar="ID", help="the node id of the controller")
    add_yes(unregistering)
    for action in actions.choices.values():
        add_admin_connection(action)
    return found


def _add_retiring(parser: ArgumentParser) -> None:
    parser.add_argument(
        "nodes", nargs="+", type=broker_ids, metavar="ID", help="the ids of the brokers"
    )
    parser.add_argument(
        "--brokers",
        type=broker_ids,
        metavar="ID,ID",
        help="move the replicas only to these brokers (default: any other broker, but an empty one "
        "only if there is no other choice)",
    )
    parser.add_argument(
        "--dry-run",
        action="store_true",
        help="print the planned reassignments without moving any replicas",
    )
    parser.add_argument(
        "--allow-fewer-replicas",
        action="store_true",
        help="reduce the replication factor of partitions that have a replica on every broker",
    )
    add_throttle(parser)
    add_yes(parser)


def _add_new_voter(parser: ArgumentParser) -> None:
    parser.add_argument(
        "node", type=int, nargs="?", metavar="ID", help="the node id of the controller"
    )
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument(
        "--listener",
        dest="listeners",
        action="append",
        metavar="NAME://HOST:PORT",
        help="the address at which other voters reach the controller; may be repeated",
    )
    source.add_argument(
        "--node-config",
        metavar="FILE",
        help="read the node id and the listeners from the controller's server.properties",
    )
