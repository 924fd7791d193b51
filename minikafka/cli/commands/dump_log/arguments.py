"""Argument parser for `minikafka dump-log`. It accepts kafka-dump-log's options and `--json`."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

DECODERS: Final = {
    "offsets": "__consumer_offsets (committed offsets and group metadata)",
    "transaction-log": "__transaction_state",
    "cluster-metadata": "__cluster_metadata and its snapshots",
    "share-group-state": "__share_group_state",
}


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka dump-log",
        description="Print the contents of log segments, indexes, snapshots and checkpoints.",
        epilog="If a file is damaged, the command describes the damage on stderr and exits with "
        "status 1.",
    )
    found.add_argument("paths", nargs="*", metavar="FILE", help="the files to print")
    found.add_argument("--files", metavar="A,B", help="a comma-separated list of files to print")
    found.add_argument("--print-data-log", action="store_true", help="print keys and values")
    found.add_argument(
        "--deep-iteration",
        action="store_true",
        help="print each record in addition to the header of each batch",
    )
    decoders = found.add_mutually_exclusive_group()
    for name, topic in DECODERS.items():
        decoders.add_argument(
            f"--{name}-decoder",
            dest="decoder",
            action="store_const",
            const=name,
            help=f"decode the records of {topic}",
        )
    found.add_argument(
        "--verify-index-only",
        action="store_true",
        help="verify indexes against the log without printing their entries",
    )
    found.add_argument(
        "--index-sanity-check",
        action="store_true",
        help="run the index checks that a broker runs at startup",
    )
    found.add_argument(
        "--skip-record-metadata",
        action="store_true",
        help="print only the key and value of each record",
    )
    found.add_argument(
        "--max-bytes", type=int, metavar="N", help="read at most N bytes of each log"
    )
    found.add_argument("--json", action="store_true", help="print one JSON object per line")
    return found
