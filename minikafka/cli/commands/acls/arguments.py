"""Argument parser for `minikafka acls`. The options match those of `kafka-acls.sh`."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection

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


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka acls", description="List, add and remove ACLs.")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", help="all, or those of some resources and principals")
    _add_resources(listing, "any", "match")
    _add_repeatable(listing, "--principal", "User:NAME", "only those of this principal")

    adding = actions.add_parser("add", help="allow or deny operations on resources")
    _add_resources(adding)
    _add_entries(adding)

    removing = actions.add_parser("remove", help="what add made; without a principal, all")
    _add_resources(removing, "any", "match")
    _add_entries(removing)
    removing.add_argument("-y", "--yes", "--force", action="store_true", help="do not ask first")
    for action in actions.choices.values():
        add_admin_connection(action)
    return found


def _add_resources(parser: ArgumentParser, *more_pattern_types: str) -> None:
    for kind, option in RESOURCE_OPTIONS.items():
        parser.add_argument(
            option, dest=kind, action="append", default=[], metavar="NAME", help="'*' for all"
        )
    parser.add_argument("--cluster", action="store_true", help="the cluster itself")
    parser.add_argument(
        "--resource-pattern-type",
        type=str.lower,
        choices=("literal", "prefixed", *more_pattern_types),
        default="literal",
        help="how the names are meant (default: literal)",
    )


def _add_entries(parser: ArgumentParser) -> None:
    for permission in ("allow", "deny"):
        _add_repeatable(parser, f"--{permission}-principal", "User:NAME", f"whom to {permission}")
        _add_repeatable(parser, f"--{permission}-host", "ADDRESS", "from where (default: all)")
    _add_repeatable(parser, "--operation", "NAME", "Read, Write, Describe, … (default: All)")
    for option, meaning in (
        ("--producer", "what a producer needs on --topic and --transactional-id"),
        ("--consumer", "what a consumer needs on --topic and --group"),
        ("--idempotent", "with --producer: IdempotentWrite too, for brokers before Kafka 2.8"),
    ):
        parser.add_argument(option, action="store_true", help=meaning)


def _add_repeatable(parser: ArgumentParser, option: str, value: str, meaning: str) -> None:
    parser.add_argument(
        option, action="append", default=[], metavar=value, help=f"{meaning}; may be repeated"
    )
