"""Argument parser for `minikafka quotas`."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection

ENTITY_TYPES: Final = ("user", "client-id", "ip")


def parser() -> ArgumentParser:
    """Build the argument parser for `minikafka quotas`.

    The parser stores the name of each quota entity (a user, a client id or an IP address) under its
    entity type. The stored value is None if the option was not given, and True if the default quota
    of that type was selected.
    """
    found = ArgumentParser("minikafka quotas", description="Describe and change client quotas.")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")
    describing = actions.add_parser(
        "describe",
        aliases=["list"],
        help="show all quotas, or those of one user, client id or IP address",
    )
    altering = actions.add_parser(
        "alter", help="set or delete the quotas of a user, a client id or an IP address"
    )
    for option, value, meaning in (
        ("--set", "KEY=NUMBER", "set a quota, such as producer_byte_rate=1048576"),
        ("--delete", "KEY", "delete a quota"),
    ):
        altering.add_argument(
            option, action="append", default=[], metavar=value, help=f"{meaning}; may be repeated"
        )
    altering.add_argument(
        "--validate-only", action="store_true", help="validate the changes without applying them"
    )
    for action in (describing, altering):
        for kind in ENTITY_TYPES:
            either = action.add_mutually_exclusive_group()
            either.add_argument(f"--{kind}", dest=kind, metavar="NAME", help=f"select this {kind}")
            either.add_argument(
                f"--{kind}-defaults",
                dest=kind,
                action="store_const",
                const=True,
                help=f"select the default quota, which applies to every {kind} without a specific "
                "quota",
            )
        add_admin_connection(action)
    return found
