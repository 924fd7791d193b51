"""Argument parser for `minikafka transactions`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.connecting.arguments import add_admin_connection


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka transactions",
        description="List and describe transactions, and abort hanging ones.",
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="list transactional ids and their states")
    listing.add_argument(
        "--state",
        dest="states",
        action="append",
        default=[],
        help="list only transactions in this state; may be repeated",
    )
    listing.add_argument(
        "--longer-than",
        type=int,
        metavar="MS",
        help="list only transactions that have been running for longer than this many milliseconds",
    )
    listing.add_argument(
        "--id-pattern",
        metavar="RE2",
        help="list only transactional ids that fully match this pattern",
    )

    describing = actions.add_parser(
        "describe", help="show the producer, partitions and duration of transactions"
    )
    describing.add_argument("ids", nargs="+", metavar="ID", help="the transactional ids")

    finding = actions.add_parser(
        "find-hanging", help="find open transactions that no coordinator will complete"
    )
    finding.add_argument(
        "--topic",
        dest="topics",
        action="append",
        default=[],
        metavar="TOPIC[:P,P]",
        help="a topic, or some of its partitions; may be repeated (default: all)",
    )
    finding.add_argument(
        "--longer-than",
        type=int,
        default=900_000,
        metavar="MS",
        help="report only producers that have written nothing for this many milliseconds; the "
        "value should be at least the brokers' transaction.max.timeout.ms (default: "
        "%(default)s)",
    )

    aborting = actions.add_parser("abort", help="abort a hanging transaction in one partition")
    aborting.add_argument("topic", metavar="TOPIC", help="the name of the topic")
    aborting.add_argument("partition", type=int, metavar="PARTITION", help="the partition number")
    aborting.add_argument(
        "--start-offset",
        type=int,
        required=True,
        metavar="OFFSET",
        help="the first offset of the transaction, as shown by find-hanging",
    )
    for action in actions.choices.values():
        add_admin_connection(action)
    return found
