"""Argument parser for `minikafka doctor`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.connecting.arguments import add_admin_connection
from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
Check that a client can connect to a cluster, check the cluster's health, and
suggest fixes. The command changes nothing. It exits with status 0 if it finds
no problem, and with status 1 otherwise.

examples:
  minikafka doctor -b localhost:9092
  minikafka doctor server.properties
"""


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka doctor")
    found.add_argument(
        "file",
        nargs="?",
        metavar="server.properties",
        help="the configuration file of a node on this machine; if it is given, the command also "
        "checks the node's directories, process and connections to the voters",
    )
    found.add_argument(
        "--timeout",
        type=float,
        default=3,
        metavar="SECONDS",
        help="how long to wait for each response (default: %(default)s)",
    )
    found.add_argument(
        "--watch",
        type=float,
        default=8,
        metavar="SECONDS",
        help="how long to observe lagging groups and open transactions (default: %(default)s)",
    )
    found.add_argument(
        "--for-kafka",
        action="store_true",
        help="list only what would be lost or fail if Apache Kafka 4.4 ran with server.properties; "
        "exit with status 1 if there is anything, or if a check could not be run",
    )
    node = found.add_argument_group(
        "options that describe how the node is started (these require server.properties)"
    )
    node.add_argument(
        "--override",
        dest="overrides",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a setting that is passed to minikafka-broker with --override; may be repeated",
    )
    node.add_argument(
        "--cluster-id", metavar="ID", help="the --cluster-id that is passed to minikafka-broker"
    )
    node.add_argument(
        "--user",
        metavar="NAME",
        help="the system user that runs the node (default: the owner of the running process, or "
        "the current user)",
    )
    add_admin_connection(found)
    return with_help(found, _HELP)
