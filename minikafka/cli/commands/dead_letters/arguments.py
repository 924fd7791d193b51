"""Argument parser for `minikafka dead-letters`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection, add_yes
from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
List the records that services or share groups have given up on, and send them
back to their original topics. The dead letters may come from the SDK, a broker
or Spring for Apache Kafka.

examples:
  minikafka dead-letters list orders.dead
  minikafka dead-letters resend orders.dead 0:17
"""
_ACTION_HELP: Final = {
    "list": """\
List dead letters with their positions, origins and causes. A dead letter must
meet all criteria that you give.

examples:
  minikafka dead-letters list orders.dead
  minikafka dead-letters list orders.dead --since -2h --cause timeout
""",
    "resend": """\
Send dead letters back to their original topics. Give at least one criterion,
or --all. A dead letter must meet all criteria that you give.

Resending does not remove a dead letter, so running the same command twice
sends the records twice.

examples:
  minikafka dead-letters resend orders.dead 0:17
  minikafka dead-letters resend orders.dead --origin orders --dry-run

A record keeps its key, value and headers, and gets a new timestamp. It goes to
its original partition, or by its key if that is gone. Records of one key, or
from one partition of the dead-letter topic, keep their order. Several dead
letters of one record are sent once, if they are within 100,000 selected
records of each other. New and aborted dead letters are ignored.

For a broker's dead letter, the command reads the original record. If that is
gone or was aborted, it sends the dead letter's copy, which may lack the
headers. It skips a dead letter whose cause is UnreadableBatch, and one without
an origin unless you give its position and --to.

If a destination topic is missing, a broker rejects a record, or there is
neither an original nor a copy, the command sends the others and exits with
status 1. In the last case, it sends nothing if you gave that position. It also
exits with status 1 at an open transaction. It reads the partitions in
ascending order, and after Ctrl-C prints the position that it has reached.

It needs READ on the dead-letter topic and on the originals of a broker's dead
letters, and WRITE and DESCRIBE_CONFIGS on the destinations. It uses no group.
For the risks, see docs/reference/cli.md#resending-dead-letters.
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka dead-letters")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="list dead letters with their origins and causes")
    _add_selection(listing)
    listing.add_argument(
        "-n", "--count", type=int, metavar="N", help="list at most this many dead letters"
    )

    resending = actions.add_parser("resend", help="send dead letters back to their original topics")
    _add_selection(resending)
    resending.add_argument(
        "--all", action="store_true", help="resend every dead letter; any filters still apply"
    )
    resending.add_argument(
        "--to",
        metavar="TOPIC",
        help="send to this topic instead of the original topics; a compacted original topic is "
        "refused unless this option names it",
    )
    resending.add_argument(
        "--dry-run", action="store_true", help="show what would be resent, and send nothing"
    )
    add_yes(resending)

    for action in actions.choices.values():
        add_admin_connection(action)
    return with_help(found, _HELP, _ACTION_HELP)


def _add_selection(action: ArgumentParser) -> None:
    action.add_argument("topic", metavar="TOPIC", help="the dead-letter topic")
    action.add_argument(
        "positions",
        nargs="*",
        metavar="PARTITION:OFFSET",
        help="a position in the dead-letter topic, as shown by list, or a range such as 0:5-9; it "
        "is an error if a single position has no record",
    )
    action.add_argument(
        "--origin", metavar="TOPIC", help="select only records that came from this topic"
    )
    action.add_argument("--group", help="select only records that failed in this group")
    action.add_argument(
        "--cause",
        metavar="TEXT",
        help="select only records whose error class or message contains this text, ignoring case",
    )
    action.add_argument(
        "--since",
        metavar="TIME",
        help="select only dead letters written at or after this time, such as -2h or "
        "2026-01-31T12:00",
    )
    action.add_argument(
        "--until", metavar="TIME", help="select only dead letters written before this time"
    )
