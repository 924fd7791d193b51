"""Argument parser for `minikafka acls`. The options match those of `kafka-acls.sh`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection
from minikafka.cli.terminal.help_pages import with_help

RESOURCE_OPTIONS: Final = {
    "TOPIC": "--topic",
    "GROUP": "--group",
    "TRANSACTIONAL_ID": "--transactional-id",
    "DELEGATION_TOKEN": "--delegation-token",
    "USER": "--user-principal",
}
"""The command-line option for each ACL resource type. The parser stores an option's values under
the name of the resource type.
"""

_HELP: Final = """\
List, add and remove ACLs, with the options of kafka-acls.sh.

examples:
  minikafka acls add --allow-principal User:alice --producer --topic orders
  minikafka acls list
"""
_ACTION_HELP: Final = {
    "list": """\
List all ACLs, or those of the given resources and principals.

examples:
  minikafka acls list --principal User:alice
  # All ACLs that apply to a topic, including prefixes and wildcards:
  minikafka acls list --topic orders --resource-pattern-type match
""",
    "add": """\
Allow or deny a principal operations on resources. For a client, --producer and
--consumer select the usual operations.

examples:
  minikafka acls add --allow-principal User:alice --producer --topic orders
  minikafka acls add --allow-principal User:bob --consumer --topic orders \\
      --group billing
""",
    "remove": """\
Remove ACLs. If you give no principal, the command removes EVERY ACL of the
named resources.

examples:
  minikafka acls remove --allow-principal User:alice --producer --topic orders
  minikafka acls remove --topic orders
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka acls")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser(
        "list", help="list all ACLs, or those of the given resources and principals"
    )
    _add_resources(listing, "any", "match")
    _add_repeatable(listing, "--principal", "User:NAME", "show only the ACLs of this principal")

    adding = actions.add_parser("add", help="allow or deny operations on resources")
    _add_resources(adding)
    _add_entries(adding)

    removing = actions.add_parser(
        "remove", help="remove ACLs; if no principal is given, remove all ACLs of the resources"
    )
    _add_resources(removing, "any", "match")
    _add_entries(removing)
    removing.add_argument(
        "-y", "--yes", "--force", action="store_true", help="do not ask for confirmation"
    )
    for action in actions.choices.values():
        add_admin_connection(action)
    return with_help(found, _HELP, _ACTION_HELP)


def _add_resources(parser: ArgumentParser, *more_pattern_types: str) -> None:
    for kind, option in RESOURCE_OPTIONS.items():
        parser.add_argument(
            option,
            dest=kind,
            action="append",
            default=[],
            metavar="NAME",
            help="the name of a resource of this type, or '*' for all; may be repeated",
        )
    parser.add_argument("--cluster", action="store_true", help="select the cluster resource")
    parser.add_argument(
        "--resource-pattern-type",
        type=str.lower,
        choices=("literal", "prefixed", *more_pattern_types),
        default="literal",
        help="how an ACL's resource name is matched against the names of resources (default: "
        "literal)",
    )


def _add_entries(parser: ArgumentParser) -> None:
    for permission in ("allow", "deny"):
        _add_repeatable(
            parser, f"--{permission}-principal", "User:NAME", f"the principal to {permission}"
        )
        _add_repeatable(
            parser,
            f"--{permission}-host",
            "ADDRESS",
            f"the client address to {permission} (default: all)",
        )
    _add_repeatable(
        parser, "--operation", "NAME", "an operation such as Read, Write or Describe (default: All)"
    )
    for option, meaning in (
        (
            "--producer",
            "select the operations that a producer needs: Write, Describe and Create on each "
            "--topic, and Write and Describe on each --transactional-id",
        ),
        (
            "--consumer",
            "select the operations that a consumer needs: Read and Describe on each --topic, and "
            "Read on each --group",
        ),
        (
            "--idempotent",
            "with --producer, also select the IdempotentWrite operation, which brokers before "
            "Kafka 2.8 require",
        ),
    ):
        parser.add_argument(option, action="store_true", help=meaning)


def _add_repeatable(parser: ArgumentParser, option: str, value: str, meaning: str) -> None:
    parser.add_argument(
        option, action="append", default=[], metavar=value, help=f"{meaning}; may be repeated"
    )
