"""Argument parser for `minikafka quotas`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection
from minikafka.cli.terminal.help_pages import with_help

ENTITY_TYPES: Final = ("user", "client-id", "ip")

_HELP: Final = """\
Describe and change client quotas.

examples:
  minikafka quotas alter --user alice --set producer_byte_rate=1048576
  minikafka quotas describe
"""
_ACTION_HELP: Final = {
    "describe": """\
Show all quotas, or those of one user, client id or IP address.

examples:
  minikafka quotas describe
  minikafka quotas describe --user alice
""",
    "alter": """\
Set or delete the quotas of a user, a client id or an IP address.

examples:
  minikafka quotas alter --user alice --set producer_byte_rate=1048576
  minikafka quotas alter --user alice --delete producer_byte_rate
""",
}


def parser() -> ArgumentParser:
    """Build the argument parser for `minikafka quotas`.

    The parser stores the name of each quota entity (a user, a client id or an IP address) under its
    entity type. The stored value is None if the option was not given, and True if the default quota
    of that type was selected.
    """
    found = ArgumentParser("minikafka quotas")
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
    return with_help(found, _HELP, _ACTION_HELP)
