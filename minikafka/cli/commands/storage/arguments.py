"""Argument parser for `minikafka storage`. The options match those of kafka-storage."""

from __future__ import annotations

from argparse import ArgumentParser


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka storage",
        description="Format and repair data directories, say what is in them, make ids.",
    )
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")
    actions.add_parser("random-uuid", help="print an id, for a cluster or a directory")
    mapping = actions.add_parser(
        "version-mapping", help="print the features that a new cluster of a release begins with"
    )
    mapping.add_argument("-r", "--release-version", metavar="VERSION", help="such as 4.0-IV0")
    needing = actions.add_parser("feature-dependencies", help="print what features need of others")
    needing.add_argument(
        "-f",
        "--feature",
        dest="features",
        action="append",
        required=True,
        metavar="FEATURE=LEVEL",
        help="a level of a feature; may be repeated",
    )
    _add_repair(actions.add_parser("repair", help="skip broken batches, with the node stopped"))
    telling = actions.add_parser("info", help="say whose directories these are")
    telling.add_argument("--json", action="store_true", help="print one JSON document")
    formatting = actions.add_parser("format", help="format the directories of a node")
    for action in (telling, formatting):
        action.add_argument("-c", "--config", required=True, help="the node's server.properties")
    formatting.add_argument("-t", "--cluster-id", required=True, help="the cluster it belongs to")
    formatting.add_argument(
        "-g", "--ignore-formatted", action="store_true", help="leave formatted directories alone"
    )
    formatting.add_argument(
        "-r", "--release-version", metavar="VERSION", help="of the first metadata, such as 4.0-IV0"
    )
    formatting.add_argument(
        "-f",
        "--feature",
        dest="features",
        action="append",
        default=[],
        metavar="FEATURE=LEVEL",
        help="the first level of a feature; may be repeated",
    )
    formatting.add_argument(
        "-S",
        "--add-scram",
        dest="credentials",
        action="append",
        default=[],
        metavar="CREDENTIAL",
        help="a first user, such as SCRAM-SHA-256=[name=alice,password=secret]; may be repeated",
    )
    quorum = formatting.add_mutually_exclusive_group()
    quorum.add_argument(
        "-s", "--standalone", action="store_true", help="this node is the first dynamic voter"
    )
    quorum.add_argument(
        "-N", "--no-initial-controllers", action="store_true", help="others are the voters"
    )
    quorum.add_argument(
        "-I",
        "--initial-controllers",
        metavar="ID@HOST:PORT:DIRECTORY-ID,…",
        help="the first dynamic voters, the same on each of them",
    )
    return found


def _add_repair(repairing: ArgumentParser) -> None:
    repairing.description = (
        "Read every batch, say which offsets are broken, and skip them: consumers and followers "
        "then read on behind them. The damaged bytes stay beside the log, in .cut files."
    )
    repairing.add_argument(
        "paths", nargs="*", metavar="DIRECTORY", help="of a partition, or a whole log directory"
    )
    repairing.add_argument("-c", "--config", help="all log directories of this server.properties")
    repairing.add_argument(
        "--dry-run", action="store_true", help="change nothing; end with 1 if something is broken"
    )
    repairing.add_argument("-y", "--yes", action="store_true", help="do not ask")
    repairing.add_argument("--json", action="store_true", help="print one JSON document")
