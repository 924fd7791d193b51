"""Argument parser for `minikafka transactions`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection
from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
List and describe transactions, and abort hanging ones.

examples:
  minikafka transactions list
  minikafka transactions find-hanging
"""
_ACTION_HELP: Final = {
    "list": """\
List transactional ids with their coordinators and states.

examples:
  minikafka transactions list
  minikafka transactions list --state Ongoing --longer-than 60000
""",
    "describe": """\
Show the producer, the partitions and the duration of transactions.

examples:
  minikafka transactions describe payments-1
""",
    "find-hanging": """\
Find transactions that are open in a partition, although no coordinator knows
about them. By default, the command lists those that have been inactive for 15
minutes. If a coordinator is down or moving, or you may not describe all
transactional ids, it names the undecided ones on stderr and exits with 1.

examples:
  minikafka transactions find-hanging
  minikafka transactions find-hanging --topic orders
""",
    "abort": """\
Abort a hanging transaction in one partition. A running transaction would lose
its records in that partition, but could still commit in the others.
--if-hanging refuses to abort one that may be running. Without that option, the
command only warns.

examples:
  minikafka transactions abort orders 0 --start-offset 4711 --if-hanging
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka transactions")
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
    aborting.add_argument(
        "--if-hanging",
        action="store_true",
        help="ask the coordinators again, and exit with status 1 instead of aborting a transaction "
        "that is running or undecided",
    )
    for action in actions.choices.values():
        add_admin_connection(action)
    return with_help(found, _HELP, _ACTION_HELP)
