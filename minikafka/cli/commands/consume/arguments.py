"""Argument parser for `minikafka consume`. The short options match those of kcat."""

from __future__ import annotations

from argparse import ArgumentParser, RawDescriptionHelpFormatter
from typing import Final

from minikafka.cli.connecting.arguments import add_connection, add_regex, add_schema_registry

_EPILOG: Final = """\
format tokens for -f:
  %s  value           %k  key           %t  topic       %o  offset
  %S  value length    %K  key length    %p  partition   %T  timestamp in ms
  %R  value length as 4 bytes           %h  headers as name=value,…
  The length of a null key or value is -1. Escapes: %% \\n \\r \\t \\0 \\\\ \\xHH

values for -o:
  beginning, end  start at the beginning or the end of each partition
  stored          start at the committed offsets of the group in -X group.id=GROUP
  N               start at offset N
  -N              start at the last N records of each partition
  s@TIME, @TIME   start at this time
  e@TIME          stop before this time; may be given in addition to a start
  TIME is in seconds or milliseconds since the epoch, a relative time such as -2h,
  or a date such as 2026-01-31T12:00 (in UTC unless it has a suffix such as +02:00).

Offsets are committed only with --group or -o stored.
"""


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka consume",
        description="Read records and write them to stdout. By default, only their values are "
        "written.",
    )
    found.formatter_class = RawDescriptionHelpFormatter
    found.epilog = _EPILOG
    found.add_argument("topics", nargs="+", metavar="TOPIC", help="the topics to read")
    add_regex(found, "-r")
    add_connection(found)
    found.add_argument(
        "-o",
        "--offset",
        dest="offsets",
        action="append",
        default=[],
        metavar="OFFSET",
        help="the position at which to start reading, or a time at which to stop; the values are "
        "listed below. By default, the command starts at the beginning of each partition. "
        "With --group, it starts at the group's committed offset by default, or at the end "
        "of a partition that has no committed offset.",
    )
    found.add_argument(
        "-p",
        "--partition",
        dest="partitions",
        type=int,
        action="append",
        metavar="N",
        help="read only this partition; may be repeated",
    )
    found.add_argument(
        "--from-beginning",
        dest="offsets",
        action="append_const",
        const="beginning",
        help="the same as -o beginning",
    )
    found.add_argument("-g", "-G", "--group", help="consume as a member of this consumer group")
    found.add_argument("--share", metavar="GROUP", help="consume as a member of this share group")
    found.add_argument(
        "-c",
        "-n",
        "--count",
        "--max-messages",
        type=int,
        metavar="N",
        help="exit after N records",
    )
    found.add_argument(
        "-e",
        "--exit",
        action="store_true",
        help="exit after reading all records that existed when the command started",
    )
    found.add_argument(
        "--isolation",
        choices=("read_uncommitted", "read_committed"),
        help="with read_committed, skip records of aborted and open transactions",
    )
    _add_output(found)
    add_schema_registry(found, "decode keys and values to JSON with this schema registry")
    found.add_argument(
        "--decode",
        choices=("key", "value", "both"),
        help="the parts of a record to decode (default: both, if --schema-registry is given)",
    )
    return found


def _add_output(found: ArgumentParser) -> None:
    layout = found.add_mutually_exclusive_group()
    layout.add_argument(
        "-f", "--format", help="the output format of a record, such as '%%k: %%s\\n'"
    )
    layout.add_argument(
        "--json", "-J", action="store_true", help="print one JSON object per record"
    )
    found.add_argument(
        "-K", "--key-delimiter", metavar="TEXT", help="print the key and TEXT before each value"
    )
    found.add_argument(
        "-D",
        "--delimiter",
        default="\\n",
        metavar="TEXT",
        help="the text to print after each record (default: \\n)",
    )
    found.add_argument(
        "-Z",
        "--null",
        action="store_true",
        help="print the text 'NULL' for keys and values that are null",
    )
    found.add_argument("-q", "--quiet", action="store_true", help="do not show progress")
