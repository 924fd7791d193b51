"""The command line of `minikafka cluster`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.connecting.arguments import add_admin_connection


def parser() -> ArgumentParser:
    """The options; `action` says which of the subcommands."""
    found = ArgumentParser("minikafka cluster", description="What a cluster is made of.")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")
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
    for action in actions.choices.values():
        add_admin_connection(action)
    return found
