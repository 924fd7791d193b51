"""Argument parser for `minikafka partitions`."""

from __future__ import annotations

import re
from argparse import ArgumentParser, ArgumentTypeError

from minikafka.cli.connecting.arguments import add_admin_connection, add_regex, add_yes


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka partitions", description="Move replicas, change their number, elect leaders."
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    reassigning = actions.add_parser(
        "reassign", help="spread replicas or change their number; shows a plan unless --execute"
    )
    _add_topics(reassigning, "or --all, or --from-file")
    _add_reassigning(reassigning)

    moves = actions.add_parser("moves", help="the moves under way, and how far they are")
    moves.add_argument(
        "--wait", action="store_true", help="until they have ended; then remove their throttle"
    )

    cancelling = actions.add_parser("cancel", help="take back moves that are under way")
    _add_topics(cancelling, "(none: all)")

    electing = actions.add_parser("elect", help="let the preferred replicas lead again")
    _add_topics(electing, "(none: all)")
    electing.add_argument(
        "--unclean",
        action="store_true",
        help="instead, where there is no leader, let any replica lead; what it lacks is lost",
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
        help="per second and broker while replicas are copied, such as 500000 or 10M",
    )


def _add_topics(parser: ArgumentParser, otherwise: str) -> None:
    parser.add_argument("topics", nargs="*", metavar="TOPIC[:P,P]", help=otherwise)
    add_regex(parser)


def _add_reassigning(parser: ArgumentParser) -> None:
    parser.add_argument("--all", action="store_true", help="every topic, Kafka's own too")
    parser.add_argument(
        "-r", "-R", "--replication-factor", type=_positive, metavar="N", help="(now: as it is)"
    )
    parser.add_argument(
        "--brokers",
        "--broker-list",
        type=_broker_ids,
        metavar="ID,ID",
        help="spread the replicas over these alone (now: all)",
    )
    parser.add_argument(
        "--from-file",
        "--reassignment-json-file",
        metavar="FILE",
        help="a plan, as --json and kafka-reassign-partitions print it",
    )
    parser.add_argument("--execute", action="store_true", help="do it, and wait until it is done")
    parser.add_argument("--no-wait", action="store_true", help="only start it; see `moves --wait`")
    add_throttle(parser)
    add_yes(parser)


def _positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise ArgumentTypeError(f"a number from 1 on, not {text!r}")
    return int(text)


def _rate(text: str) -> int:
    found = re.fullmatch(r"([1-9][0-9]{0,14})(?:([KMG])i?B?)?", text)
    if found is None:
        raise ArgumentTypeError(f"bytes, or KiB, MiB or GiB as in 10M; not {text!r}")
    return int(found[1]) << 10 * " KMG".index(found[2] or " ")


def _broker_ids(text: str) -> list[int]:
    words = text.replace(",", " ").split()
    if not words or not all(word.isdecimal() for word in words):
        raise ArgumentTypeError(f"broker ids, as in 1,2,3; not {text!r}")
    return list(dict.fromkeys(map(int, words)))
