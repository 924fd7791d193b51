"""Argument parser for `minikafka partitions`."""

from __future__ import annotations

import re
from argparse import ArgumentParser, ArgumentTypeError

from minikafka.cli.connecting.arguments import add_admin_connection, add_regex, add_yes


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka partitions",
        description="Reassign replicas, change replication factors and elect leaders.",
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    reassigning = actions.add_parser(
        "reassign",
        help="rebalance replicas or change the replication factor; without --execute, the command "
        "only prints the planned reassignments",
    )
    _add_topics(reassigning, "the partitions to reassign (or use --all or --from-file)")
    _add_reassigning(reassigning)

    moves = actions.add_parser("moves", help="show the progress of running reassignments")
    moves.add_argument(
        "--wait",
        action="store_true",
        help="wait until the reassignments finish, then remove their throttle",
    )

    cancelling = actions.add_parser("cancel", help="cancel running reassignments")
    _add_topics(cancelling, "the partitions whose reassignments to cancel (default: all)")

    electing = actions.add_parser("elect", help="move leadership back to the preferred replicas")
    _add_topics(electing, "the partitions for which to elect leaders (default: all)")
    electing.add_argument(
        "--unclean",
        action="store_true",
        help="run an unclean election, which makes an out-of-sync replica the leader of each "
        "partition that has no leader; records that this replica lacks are lost",
    )
    add_yes(electing)
    for action in actions.choices.values():
        add_admin_connection(action)
    return found


def add_throttle(parser: ArgumentParser) -> None:
    """Add the `--throttle` option, whose value is in bytes per second."""
    parser.add_argument(
        "--throttle",
        type=_rate,
        metavar="BYTES",
        help="limit replica copying to this many bytes per second per broker, such as 500000 or "
        "10M",
    )


def _add_topics(parser: ArgumentParser, otherwise: str) -> None:
    parser.add_argument("topics", nargs="*", metavar="TOPIC[:P,P]", help=otherwise)
    add_regex(parser)


def _add_reassigning(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--all", action="store_true", help="reassign all topics, including internal topics"
    )
    parser.add_argument(
        "-r",
        "-R",
        "--replication-factor",
        type=_positive,
        metavar="N",
        help="the new replication factor (default: unchanged)",
    )
    parser.add_argument(
        "--brokers",
        "--broker-list",
        type=broker_ids,
        metavar="ID,ID",
        help="place replicas only on these brokers (default: all)",
    )
    parser.add_argument(
        "--from-file",
        "--reassignment-json-file",
        metavar="FILE",
        help="read the reassignment plan from a file written by --json or "
        "kafka-reassign-partitions",
    )
    parser.add_argument(
        "--execute",
        action="store_true",
        help="start the planned reassignments and wait until they have finished",
    )
    parser.add_argument(
        "--no-wait",
        action="store_true",
        help="start all planned reassignments without waiting for them; to wait for them later, "
        "run `minikafka partitions moves --wait`",
    )
    add_throttle(parser)
    add_yes(parser)


def _positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise ArgumentTypeError(f"expected a positive integer, not {text!r}")
    return int(text)


def _rate(text: str) -> int:
    found = re.fullmatch(r"([1-9][0-9]{0,14})(?:([KMG])i?B?)?", text)
    if found is None:
        raise ArgumentTypeError(
            "expected a number of bytes with an optional K, M or G suffix, such as 10M, not "
            f"{text!r}"
        )
    return int(found[1]) << 10 * " KMG".index(found[2] or " ")


def broker_ids(text: str) -> list[int]:
    """Parse an argument such as `1,2,3`."""
    words = text.replace(",", " ").split()
    if not words or not all(word.isdecimal() for word in words):
        raise ArgumentTypeError(f"expected broker ids such as 1,2,3, not {text!r}")
    return list(dict.fromkeys(map(int, words)))
