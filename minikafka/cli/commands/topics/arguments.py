"""Argument parser for `minikafka topics`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection, add_regex, add_yes
from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
List, describe, create, delete and change topics.

examples:
  minikafka topics create orders --partitions 6
  minikafka topics describe orders
"""
_ACTION_HELP: Final = {
    "list": """\
Print the names of topics, one per line.

examples:
  minikafka topics list
  minikafka topics list --regex 'shop\\..*'
""",
    "describe": """\
Show the leader, the replicas and the in-sync replicas of each partition, and
the configs that the topic overrides.

examples:
  minikafka topics describe orders
  minikafka topics describe orders --json

more examples:
  minikafka topics describe orders --offsets
""",
    "create": """\
Create a topic. You can add partitions later, but never remove any.

examples:
  minikafka topics create orders --partitions 6
  minikafka topics create prices -p 3 -c cleanup.policy=compact

more examples:
  minikafka topics create orders-copy --like orders
""",
    "delete": """\
Delete topics and all their records. The command asks for confirmation only
with --regex, or for a protected topic such as _schemas.

examples:
  minikafka topics delete orders
  minikafka topics delete --regex 'tmp-.*'

The command continues after a topic that it cannot delete, and then exits with
status 1.
""",
    "alter": """\
Add partitions to a topic. Existing records stay where they are, so new records
with the same key may go to another partition. Run `minikafka cluster health`
first, because a node that is cut off from the others keeps reporting the old
number of partitions to its producers.

examples:
  minikafka topics alter orders --partitions 12

To change a config, use `minikafka configs alter`. To change the replication
factor, use `minikafka partitions reassign`.
""",
    "offsets": """\
Show each partition's latest or earliest offset, or its offset at a time.

examples:
  minikafka topics offsets orders
  minikafka topics offsets orders --time -2h
""",
    "sizes": """\
Show the disk usage of topics, largest first.

examples:
  minikafka topics sizes
  minikafka topics sizes orders

The columns `bytes` and `size` add up all replicas of a topic. The column `one
copy` counts only the largest replica of each partition.
""",
    "delete-records": """\
Delete the oldest records of a topic. Without --before or --from-file, the
command deletes ALL records of the topic.

examples:
  minikafka topics delete-records orders --before -7d
  minikafka topics delete-records orders --partition 0 --before 1000
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka topics")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="list topic names")
    listing.add_argument(
        "topics", nargs="*", metavar="TOPIC", help="the topics to list (default: all)"
    )
    listing.add_argument("--internal", action="store_true", help="include internal topics")

    describing = actions.add_parser(
        "describe", help="show partitions, replicas and config overrides"
    )
    describing.add_argument(
        "topics",
        nargs="*",
        metavar="TOPIC",
        help="the topics to describe (default: all except internal topics)",
    )
    describing.add_argument(
        "--offsets", action="store_true", help="add each partition's start, end and newest time"
    )

    creating = actions.add_parser("create", help="create a topic")
    _add_creating(creating)

    deleting = actions.add_parser("delete", help="delete topics and their records")
    deleting.add_argument("topics", nargs="+", metavar="TOPIC", help="the names of the topics")
    deleting.add_argument(
        "--if-exists", action="store_true", help="ignore topics that do not exist"
    )
    deleting.add_argument(
        "--dry-run", action="store_true", help="only print the topics that would be deleted"
    )
    add_yes(deleting)

    altering = actions.add_parser("alter", help="increase the number of partitions of a topic")
    altering.add_argument("topic", metavar="TOPIC", help="the name of the topic")
    altering.add_argument(
        "-p",
        "-P",
        "--partitions",
        type=int,
        required=True,
        metavar="N",
        help="the new total number of partitions",
    )
    add_yes(altering)

    offsets = actions.add_parser(
        "offsets", help="show the earliest or latest offsets, or the offsets at a time"
    )
    _add_offsets(offsets)

    sizes = actions.add_parser("sizes", help="show the disk usage of topics, largest first")
    sizes.add_argument(
        "topics", nargs="*", metavar="TOPIC", help="the topics to show (default: all)"
    )

    _add_records(
        actions.add_parser("delete-records", help="delete records before an offset or time")
    )
    for action in (listing, describing, deleting, offsets, sizes):
        add_regex(action, "-r")
    for action in actions.choices.values():
        add_admin_connection(action)
    return with_help(found, _HELP, _ACTION_HELP)


def _add_creating(creating: ArgumentParser) -> None:
    creating.add_argument("topic", metavar="TOPIC", help="the name of the topic")
    creating.add_argument(
        "-p",
        "-P",
        "--partitions",
        type=int,
        default=-1,
        metavar="N",
        help="the number of partitions (default: the controller's num.partitions)",
    )
    creating.add_argument(
        "-r",
        "-R",
        "--replication-factor",
        type=int,
        default=-1,
        metavar="N",
        help="the number of replicas (default: default.replication.factor, or up to 3 if unset)",
    )
    creating.add_argument(
        "-c",
        "--topic-config",
        dest="topic_configs",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="set a topic config; may be repeated",
    )
    creating.add_argument(
        "--replica-assignment",
        metavar="A:B,C:D",
        help="the broker ids of each partition's replicas, with colons between replicas and "
        "commas between partitions",
    )
    creating.add_argument(
        "--like",
        metavar="TOPIC",
        help="copy this topic's partition count, replication factor and config overrides, except "
        "for throttles; the other options take precedence",
    )
    creating.add_argument(
        "--if-not-exists", action="store_true", help="succeed even if the topic already exists"
    )
    creating.add_argument(
        "--validate-only",
        action="store_true",
        help="validate the request without creating the topic",
    )


def _add_records(records: ArgumentParser) -> None:
    records.add_argument("topic", nargs="?", metavar="TOPIC", help="the name of the topic")
    records.add_argument(
        "-p", "--partition", type=int, help="delete only from this partition (default: all)"
    )
    records.add_argument(
        "--before",
        metavar="OFFSET|DATE",
        help="delete the records before this point, which is a date, a relative time such as -7d, "
        "or a number. A plain number is an offset, so put @ before a Unix timestamp. -1 "
        "deletes all records (default: all records, after confirmation on a terminal)",
    )
    records.add_argument(
        "--from-file",
        "--offset-json-file",
        metavar="FILE",
        help="read the offsets from a file that is either in the JSON format of "
        "kafka-delete-records or has lines of the form topic,partition,offset",
    )
    add_yes(records)


def _add_offsets(offsets: ArgumentParser) -> None:
    offsets.add_argument("topics", nargs="+", metavar="TOPIC", help="the names of the topics")
    offsets.add_argument(
        "-t",
        "--time",
        default="latest",
        metavar="TIME",
        help="which offsets to show: 'earliest', 'latest', 'max-timestamp', or the offsets at a "
        "time, given in seconds or milliseconds since the epoch, as a date, or as a relative "
        "time such as -2h (default: latest)",
    )
