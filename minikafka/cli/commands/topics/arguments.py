"""Argument parser for `minikafka topics`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.connecting.arguments import add_admin_connection, add_regex, add_yes


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka topics", description="List, describe, create, delete and change topics."
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="the names of topics")
    listing.add_argument("topics", nargs="*", metavar="TOPIC", help="(none: all)")
    listing.add_argument("--internal", action="store_true", help="Kafka's own as well")

    describing = actions.add_parser("describe", help="partitions, replicas, changed configs")
    describing.add_argument("topics", nargs="*", metavar="TOPIC", help="(none: all but internal)")

    creating = actions.add_parser("create", help="make a topic")
    creating.add_argument("topic", metavar="TOPIC")
    creating.add_argument("-p", "-P", "--partitions", type=int, default=-1, metavar="N")
    creating.add_argument("-r", "-R", "--replication-factor", type=int, default=-1, metavar="N")
    creating.add_argument(
        "-c",
        "--topic-config",
        dest="topic_configs",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a config of the topic; may be repeated",
    )
    creating.add_argument(
        "--replica-assignment",
        metavar="A:B,C:D",
        help="broker ids of each partition's replicas, partitions parted by commas",
    )
    creating.add_argument("--if-not-exists", action="store_true")
    creating.add_argument("--validate-only", action="store_true", help="ask, but do not create")

    deleting = actions.add_parser("delete", help="delete topics and their records")
    deleting.add_argument("topics", nargs="+", metavar="TOPIC")
    deleting.add_argument("--if-exists", action="store_true")
    add_yes(deleting)

    altering = actions.add_parser("alter", help="give a topic more partitions")
    altering.add_argument("topic", metavar="TOPIC")
    altering.add_argument("-p", "-P", "--partitions", type=int, required=True, metavar="N")

    offsets = actions.add_parser("offsets", help="first, last or other offsets of partitions")
    offsets.add_argument("topics", nargs="+", metavar="TOPIC")
    offsets.add_argument(
        "-t",
        "--time",
        default="latest",
        metavar="TIME",
        help="earliest, latest, max-timestamp, ms since 1970, a date or -2h (now: latest)",
    )

    sizes = actions.add_parser("sizes", help="what fills the disks: topics, the largest first")
    sizes.add_argument("topics", nargs="*", metavar="TOPIC", help="(none: all)")

    _add_records(
        actions.add_parser("delete-records", help="delete records before an offset or time")
    )
    for action in (listing, describing, deleting, offsets, sizes):
        add_regex(action, "-r")
    for action in actions.choices.values():
        add_admin_connection(action)
    return found


def _add_records(records: ArgumentParser) -> None:
    records.add_argument("topic", nargs="?", metavar="TOPIC")
    records.add_argument("-p", "--partition", type=int, help="(now: all)")
    records.add_argument(
        "--before",
        metavar="OFFSET|DATE",
        help="an offset, a date, -7d or @MS; -1: all that are there "
        "(now; on a terminal you are asked first)",
    )
    records.add_argument(
        "--from-file",
        "--offset-json-file",
        metavar="FILE",
        help="offsets by partition: the JSON of kafka-delete-records, or topic,partition,offset",
    )
    add_yes(records)
