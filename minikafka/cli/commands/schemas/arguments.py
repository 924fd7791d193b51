"""Argument parser for `minikafka schemas`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import (
    add_client_settings,
    add_schema_registry,
    add_yes,
    connection_group,
    schema_version,
)
from minikafka.cli.terminal.help_pages import with_help

LEVELS: Final = (
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
)

_HELP: Final = """\
Manage the schemas of any Confluent-compatible registry. The command connects
only to the registry, and needs the extra schema-registry.

examples:
  minikafka schemas register orders-value order.avsc
  minikafka schemas list
"""
_ACTION_HELP: Final = {
    "list": """\
List the subjects, or the versions of one subject.

examples:
  minikafka schemas list
  minikafka schemas list orders-value
""",
    "show": """\
Print a version of a subject's schema, or the schema with an id.

examples:
  minikafka schemas show orders-value
  minikafka schemas show --id 1
""",
    "register": """\
Register a schema under a subject, and print its version and id. The values of
the topic orders use the subject orders-value.

examples:
  minikafka schemas register orders-value order.avsc
""",
    "check": """\
Check whether a schema is compatible with a subject, without registering it. If
it is not, print the reasons and exit with status 1.

examples:
  minikafka schemas check orders-value order.avsc
""",
    "compatibility": """\
Print or set the compatibility level of a subject or of the whole registry.
--json also shows the policy for JSON schemas.

examples:
  minikafka schemas compatibility
  minikafka schemas compatibility orders-value --set FULL
""",
    "delete": """\
Delete a subject or one of its versions. Without --permanent, existing records
can still be decoded.

examples:
  minikafka schemas delete orders-value --version 1
  minikafka schemas delete orders-value --permanent --dry-run
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka schemas")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="list the subjects, or the versions of one subject")
    _add_subject(listing, "list the versions of this subject", "?")
    listing.add_argument(
        "--deleted", action="store_true", help="include soft-deleted subjects and versions"
    )

    showing = actions.add_parser("show", aliases=["describe"], help="print a schema")
    _add_subject(showing, "the subject; it may be omitted with --id", "?")
    choice = showing.add_mutually_exclusive_group()
    choice.add_argument(
        "--version",
        type=schema_version,
        metavar="N",
        help="the version of the schema to show (default: latest)",
    )
    choice.add_argument("--id", type=int, help="the schema's id")

    registering = actions.add_parser("register", help="register a schema under a subject")
    _add_schema_file(registering)
    registering.add_argument(
        "--normalize", action="store_true", help="normalize the schema before registering it"
    )

    checking = actions.add_parser(
        "check",
        help="check whether a schema is compatible with a subject; if it is not, print the "
        "reasons and exit with status 1",
    )
    _add_schema_file(checking)
    checking.add_argument(
        "--version",
        type=schema_version,
        metavar="N",
        help="compare with this version only (default: the versions that the subject's "
        "compatibility level requires)",
    )

    level = actions.add_parser("compatibility", help="print or set a compatibility level")
    _add_compatibility(level)

    deleting = actions.add_parser("delete", help="delete a subject or one of its versions")
    _add_subject(deleting, "the subject")
    deleting.add_argument(
        "--version", type=schema_version, metavar="N", help="delete only this version"
    )
    deleting.add_argument(
        "--permanent",
        action="store_true",
        help="also remove the schemas, so that their records can no longer be decoded unless "
        "another version has the same schema; no soft delete is needed first",
    )
    deleting.add_argument("--dry-run", action="store_true", help="only show what would be deleted")
    add_yes(deleting)

    for action in (listing, showing, registering, checking, level, deleting):
        add_schema_registry(action, "the registry's URL")
        add_client_settings(connection_group(action), uses_environment=True)
        action.add_argument("--json", action="store_true", help="print one JSON document")
    return with_help(found, _HELP, _ACTION_HELP)


def _add_subject(action: ArgumentParser, text: str, count: str | None = None) -> None:
    action.add_argument("subject", nargs=count, metavar="SUBJECT", help=text)


def _add_compatibility(action: ArgumentParser) -> None:
    _add_subject(
        action, "the subject; if it is omitted, print or set the registry's global level", "?"
    )
    action.add_argument(
        "--set", type=str.upper, choices=LEVELS, help="the compatibility level to set"
    )
    action.add_argument(
        "--policy",
        type=str.upper,
        choices=("STRICT", "LENIENT"),
        help="the policy to set for JSON schemas; LENIENT lets a new version add and remove "
        "optional properties (a registry's default is STRICT)",
    )


def _add_schema_file(action: ArgumentParser) -> None:
    _add_subject(action, "the subject, such as orders-value")
    action.add_argument("file", metavar="FILE", help="the schema file, or - for stdin")
    action.add_argument(
        "--type",
        type=str.lower,
        choices=("avro", "protobuf", "json"),
        help="the schema's format (default: inferred from the file's name or content)",
    )
    action.add_argument(
        "--reference",
        dest="references",
        action="append",
        default=[],
        metavar="NAME=SUBJECT[:VERSION]",
        help="resolve an Avro type, a Protobuf import or a $ref with this version of a subject "
        "(default: its latest version); may be repeated",
    )
