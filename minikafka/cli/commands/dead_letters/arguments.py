"""Argument parser for `minikafka dead-letters`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection, add_yes
from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
List the records that services or share groups have given up on, and send them
back to their original topics.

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

For permissions and unusual cases, see
docs/reference/cli.md#resending-dead-letters.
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
