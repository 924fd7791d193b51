"""Argument parser for `minikafka transactions`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.connecting.arguments import add_admin_connection


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka transactions", description="List and describe transactions; end those that hang."
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="transactional ids and their states")
    listing.add_argument(
        "--state", dest="states", action="append", default=[], help="only these; may be repeated"
    )
    listing.add_argument(
        "--longer-than", type=int, metavar="MS", help="only those that began longer ago"
    )
    listing.add_argument("--id-pattern", metavar="RE2", help="only ids that match as a whole")

    describing = actions.add_parser("describe", help="producers, partitions and duration")
    describing.add_argument("ids", nargs="+", metavar="ID")

    finding = actions.add_parser(
        "find-hanging", help="transactions of a partition that no coordinator will end"
    )
    finding.add_argument(
        "--topic",
        dest="topics",
        action="append",
        default=[],
        metavar="TOPIC[:P,P]",
        help="a topic, or some of its partitions; may be repeated (none: all)",
    )
    finding.add_argument(
        "--longer-than",
        type=int,
        default=900_000,
        metavar="MS",
        help="no record for so long; at least the transaction.max.timeout.ms of the brokers "
        "(%(default)s)",
    )

    aborting = actions.add_parser("abort", help="end a transaction that hangs in one partition")
    aborting.add_argument("topic", metavar="TOPIC")
    aborting.add_argument("partition", type=int, metavar="PARTITION")
    aborting.add_argument(
        "--start-offset", type=int, required=True, metavar="OFFSET", help="as find-hanging shows it"
    )
    for action in actions.choices.values():
        add_admin_connection(action)
    return found
