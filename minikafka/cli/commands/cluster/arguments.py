"""Argument parser for `minikafka cluster`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.commands.partitions.arguments import add_throttle
from minikafka.cli.connecting.arguments import add_admin_connection, add_yes


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka cluster", description="What a cluster is made of, and how it is."
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")
    actions.add_parser("health", help="whether all is well; ends with 1 if not")
    actions.add_parser("describe", help="its id, its brokers, the controller")
    features = actions.add_parser("features", help="supported and finalized levels; changes them")
    changes = features.add_mutually_exclusive_group()
    for option, does in (("--upgrade", "raise"), ("--downgrade", "lower")):
        changes.add_argument(
            option,
            action="extend",
            nargs="+",
            metavar="FEATURE=LEVEL",
            help=f"{does} finalized levels",
        )
    actions.add_parser("quorum", help="leader, voters and observers of the metadata log")
    directories = actions.add_parser("log-dirs", help="what brokers have on their disks")
    versions = actions.add_parser("api-versions", help="the APIs and versions that brokers speak")
    for action in (directories, versions):
        action.add_argument(
            "--broker",
            dest="brokers",
            type=int,
            action="append",
            metavar="ID",
            help="only this one; may be repeated",
        )
    directories.add_argument(
        "--topic", dest="topics", action="append", help="only this one; may be repeated"
    )
    _add_retiring(actions.add_parser("retire", help="move a broker's replicas away, unregister it"))
    _add_new_voter(actions.add_parser("add-voter", help="let a running controller vote"))
    removing = actions.add_parser("remove-voter", help="take a voter out of the quorum")
    removing.add_argument("node", type=int, metavar="ID")
    add_yes(removing)
    for action in actions.choices.values():
        add_admin_connection(action)
    return found


def _add_retiring(parser: ArgumentParser) -> None:
    parser.add_argument("node", type=int, metavar="ID")
    parser.add_argument("--dry-run", action="store_true", help="only show what would move")
    parser.add_argument(
        "--allow-fewer-replicas",
        action="store_true",
        help="partitions with a replica on every broker lose one",
    )
    add_throttle(parser)
    add_yes(parser)


def _add_new_voter(parser: ArgumentParser) -> None:
    parser.add_argument("node", type=int, nargs="?", metavar="ID")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument(
        "--listener",
        dest="listeners",
        action="append",
        metavar="NAME://HOST:PORT",
        help="where the other voters reach it; may be repeated",
    )
    source.add_argument(
        "--node-config", metavar="FILE", help="its server.properties, instead of ID and --listener"
    )
