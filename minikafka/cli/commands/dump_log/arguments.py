"""Argument parser for `minikafka dump-log`. It accepts kafka-dump-log's options and `--json`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.terminal.help_pages import with_help

DECODERS: Final = {
    "offsets": "__consumer_offsets (committed offsets and group metadata)",
    "transaction-log": "__transaction_state",
    "cluster-metadata": "__cluster_metadata and its snapshots",
    "share-group-state": "__share_group_state",
}

_HELP: Final = """\
Print log segments, indexes, snapshots and checkpoints in the format of Kafka's
tool. You can use the command while the broker is running.

examples:
  minikafka dump-log --print-data-log data/orders-0/*.log
  minikafka dump-log --offsets-decoder data/__consumer_offsets-0/*.log

If a file is damaged, the command describes the damage on stderr and exits with
status 1. It detects CRC mismatches, trailing bytes that are not a batch,
indexes that do not match their log, and records that cannot be decoded. It
still prints the intact batches that follow the damage. Like Kafka's tool, it
also lists gaps in the offsets, which are normal in a compacted log.

After a power failure, the segments can lack the last minute's records until
the node has started and restored them from its journal.
"""


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka dump-log")
    found.add_argument(
        "paths",
        nargs="*",
        metavar="FILE",
        help="the files to print: .log, .index, .timeindex, .txnindex, .snapshot, .checkpoint and "
        ".cut files, and leader-epoch-checkpoint",
    )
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
    return with_help(found, _HELP)
