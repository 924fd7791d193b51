"""Argument parser for `minikafka groups`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection, add_regex, add_yes
from minikafka.cli.terminal.help_pages import with_help

_TOPIC_HELP = "a topic, or some of its partitions; may be repeated"
_TYPES = ("classic", "consumer", "share", "streams")

_HELP: Final = """\
List, describe and delete groups, and manage their committed offsets. The
actions support classic, consumer, share and streams groups.

examples:
  minikafka groups lag
  minikafka groups describe billing
"""
_ACTION_HELP: Final = {
    "list": """\
List groups with their types and states.

examples:
  minikafka groups list
  minikafka groups list --state Empty
""",
    "describe": """\
Show a group's committed offset and lag in each partition, or its members and
their partitions.

examples:
  minikafka groups describe billing
  minikafka groups describe billing --members

For the meaning of lag and of lost records, see
docs/reference/cli.md#consumer-groups-and-consumer-lag.
""",
    "lag": """\
Show how many records each group has yet to read, largest lag first.

examples:
  minikafka groups lag
  minikafka groups lag billing --json

The column `unknown` counts the partitions that have no leader or no committed
offset. Without a commit, the lag depends on the consumer's auto.offset.reset,
so the total omits those records. The JSON field recordsWithoutCommit gives
their number, and the exit status stays 0.
""",
    "delete": """\
Delete groups that have no members, together with their committed offsets.

examples:
  minikafka groups delete billing
  minikafka groups delete --regex 'test-.*'

The command continues after a group that it cannot delete, and then exits with
status 1.
""",
    "reset-offsets": """\
Move a group's committed offsets, so that it reads records again or skips them.
Stop the group's consumers first, and give one of the --to options, --shift-by
or --from-file. Without --execute, the command only prints the new offsets.

examples:
  minikafka groups reset-offsets billing --to-earliest
  minikafka groups reset-offsets billing --to-datetime -2h --execute

An offset outside the log is moved to the log's start or end. If any selected
partition has no leader, no offset is changed. The command refuses a group with
members, but cannot see a consumer that uses assign(), which overwrites a reset.
""",
    "export-offsets": """\
Print a group's committed offsets as CSV. To restore them, pass the file to
`minikafka groups reset-offsets` with --from-file.

examples:
  minikafka groups export-offsets billing > saved.csv
""",
    "delete-offsets": """\
Delete a group's committed offsets for a topic that it no longer reads.

examples:
  minikafka groups delete-offsets billing --topic orders
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka groups")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="list groups and their states")
    listing.add_argument(
        "groups", nargs="*", metavar="GROUP", help="the groups to list (default: all)"
    )
    listing.add_argument(
        "--type",
        dest="types",
        action="append",
        choices=_TYPES,
        help="list only groups of this type; may be repeated",
    )
    listing.add_argument(
        "--state",
        dest="states",
        action="append",
        default=[],
        help="list only groups in this state; may be repeated",
    )

    describing = actions.add_parser(
        "describe", help="show the offsets and lag of groups, or their members"
    )
    describing.add_argument("groups", nargs="*", metavar="GROUP", help="the groups to describe")
    describing.add_argument("--all-groups", action="store_true", help="describe all groups")
    describing.add_argument(
        "--members", action="store_true", help="show members instead of offsets"
    )

    lagging = actions.add_parser("lag", help="show the total lag of each group, largest first")
    lagging.add_argument(
        "groups", nargs="*", metavar="GROUP", help="the groups to show (default: all)"
    )

    deleting = actions.add_parser("delete", help="delete groups that have no members")
    deleting.add_argument("groups", nargs="+", metavar="GROUP", help="the groups to delete")
    add_yes(deleting)

    resetting = actions.add_parser(
        "reset-offsets",
        help="reset the offsets of a group that has no members; without --execute, the command "
        "only prints the new offsets",
    )
    _add_resetting(resetting)

    exporting = actions.add_parser(
        "export-offsets",
        help="print a group's offsets in the format that reset-offsets --from-file reads",
    )
    exporting.add_argument("group", metavar="GROUP", help="the group id")
    _add_topics(exporting, "(default: all)")

    deleting_offsets = actions.add_parser(
        "delete-offsets", help="delete committed offsets of a group"
    )
    deleting_offsets.add_argument("group", metavar="GROUP", help="the group id")
    _add_topics(deleting_offsets, "", required=True)
    for action in (listing, describing, lagging, deleting):
        add_regex(action, "-r")
    for action in actions.choices.values():
        add_admin_connection(action)
    return with_help(found, _HELP, _ACTION_HELP)


def _add_resetting(resetting: ArgumentParser) -> None:
    resetting.add_argument("group", metavar="GROUP", help="the group id")
    _add_topics(resetting, "(default: only the partitions that have a committed offset)")
    target = resetting.add_mutually_exclusive_group(required=True)
    target.add_argument(
        "--to-earliest", action="store_true", help="reset the offsets to the start of the log"
    )
    target.add_argument(
        "--to-latest", action="store_true", help="reset the offsets to the end of the log"
    )
    target.add_argument(
        "--to-current",
        action="store_true",
        help="keep the committed offsets, but move any offset that is out of range to the start "
        "or the end of the log",
    )
    target.add_argument(
        "--to-offset",
        type=int,
        metavar="OFFSET",
        help="reset every selected partition to this offset",
    )
    target.add_argument(
        "--shift-by",
        type=int,
        metavar="N",
        help="move the offsets forward by N, or back if N is negative",
    )
    target.add_argument(
        "--to-timestamp",
        metavar="TIME",
        help="reset the offsets to this time, given in seconds or milliseconds since the epoch",
    )
    target.add_argument(
        "--to-datetime",
        metavar="TIME",
        help="reset the offsets to a date such as 2026-01-31T12:00:00.000 (UTC unless it has a "
        "suffix such as +02:00), or a relative time such as -2h",
    )
    target.add_argument(
        "--from-file",
        metavar="FILE",
        help="read offsets from a CSV file written by export-offsets, kafka-consumer-groups "
        "--export or rpk; it may have the group in its first column, and may have been saved "
        "by a spreadsheet",
    )
    target.add_argument(
        "--to-group",
        metavar="GROUP",
        help="reset the offsets to the committed offsets of the group named here",
    )
    resetting.add_argument(
        "--type",
        choices=("consumer", "share"),
        help="the type of the group, if the group does not exist yet; use share to create a share "
        "group at these offsets",
    )
    resetting.add_argument("--execute", action="store_true", help="commit the new offsets")


def _add_topics(parser: ArgumentParser, otherwise: str, *, required: bool = False) -> None:
    parser.add_argument(
        "--topic",
        dest="topics",
        action="append",
        default=[],
        required=required,
        metavar="TOPIC[:P,P]",
        help=f"{_TOPIC_HELP} {otherwise}".strip(),
    )
