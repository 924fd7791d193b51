"""Argument parser for `minikafka users`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.connecting.arguments import add_admin_connection
from minikafka.protocol.scram import MIN_ITERATIONS, SCRAM_BY_NAME


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka users", description="Manage the users of SASL/SCRAM.")
    actions = found.add_subparsers(dest="action", required=True, metavar="ACTION")

    listing = actions.add_parser("list", aliases=["describe"], help="users and their mechanisms")
    listing.add_argument("users", nargs="*", metavar="USER", help="(none: all)")

    setting = actions.add_parser(
        "set",
        help="add a user, or change a password",
        description="The password is asked for on a terminal, and else is the first line of stdin.",
        allow_abbrev=False,  # Otherwise `--password SECRET` would be parsed as `--password-file`.
    )
    setting.add_argument("--password-file", metavar="FILE", help="its first line is the password")
    setting.add_argument("--iterations", type=int, default=MIN_ITERATIONS, help="of the hash")

    deleting = actions.add_parser("delete", help="take a user's credentials away")
    for action, default in ((setting, "both"), (deleting, "all that the user has")):
        action.add_argument("user", metavar="USER")
        action.add_argument(
            "-m",
            "--mechanism",
            dest="mechanisms",
            action="append",
            type=str.upper,
            choices=SCRAM_BY_NAME,
            help=f"may be repeated (default: {default})",
        )
    for action in (listing, setting, deleting):
        add_admin_connection(action)
    return found
