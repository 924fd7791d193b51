"""Argument parser for `minikafka users`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection
from minikafka.cli.terminal.help_pages import with_help
from minikafka.protocol.scram import MIN_ITERATIONS, SCRAM_BY_NAME

_HELP: Final = """\
Manage SASL/SCRAM users and their passwords.

examples:
  minikafka users set alice
  minikafka users list
"""
_ACTION_HELP: Final = {
    "list": """\
List the users, and the mechanisms for which each has a password.

examples:
  minikafka users list
""",
    "set": """\
Create a user or change a password. On a terminal, the command prompts for the
password. Otherwise it reads the first line of stdin.

examples:
  minikafka users set alice
  minikafka users set alice --password-file alice.password
""",
    "delete": """\
Delete a user's credentials. The user's ACLs, quotas, open connections and
delegation tokens remain. A warning names the tokens that you may describe.

examples:
  minikafka users delete alice
""",
}


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka users")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser(
        "list", aliases=["describe"], help="list users and their SCRAM mechanisms"
    )
    listing.add_argument(
        "users", nargs="*", metavar="USER", help="the users to list (default: all)"
    )

    setting = actions.add_parser(
        "set",
        help="add a user, or change a password",
        allow_abbrev=False,  # Otherwise `--password SECRET` would be parsed as `--password-file`.
    )
    setting.add_argument(
        "--password-file", metavar="FILE", help="read the password from the first line of this file"
    )
    setting.add_argument(
        "--iterations",
        type=int,
        default=MIN_ITERATIONS,
        help="the number of hash iterations (default: %(default)s)",
    )

    deleting = actions.add_parser("delete", help="delete a user's credentials")
    for action, default in ((setting, "both"), (deleting, "all of the user's mechanisms")):
        action.add_argument("user", metavar="USER", help="the user name")
        action.add_argument(
            "-m",
            "--mechanism",
            dest="mechanisms",
            action="append",
            type=str.upper,
            choices=SCRAM_BY_NAME,
            help=f"the SCRAM mechanism; may be repeated (default: {default})",
        )
    for action in (listing, setting, deleting):
        add_admin_connection(action)
    return with_help(found, _HELP, _ACTION_HELP)
