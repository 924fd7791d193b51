"""Argument parser for `minikafka doctor`."""

from __future__ import annotations

from argparse import ArgumentParser

from minikafka.cli.connecting.arguments import add_admin_connection


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka doctor",
        description="Follow a client's way to a cluster, look at its health, and say what to "
        "change. Changes nothing. Ends with 0 when it finds nothing, else with 1.",
    )
    found.add_argument(
        "file",
        nargs="?",
        metavar="server.properties",
        help="of a node on this machine: look at its directories, process and voters too",
    )
    add_admin_connection(found)
    found.add_argument(
        "--timeout", type=float, default=3, metavar="SECONDS", help="for each answer (%(default)s)"
    )
    found.add_argument(
        "--watch",
        type=float,
        default=8,
        metavar="SECONDS",
        help="how long groups that are behind and open transactions are watched (%(default)s)",
    )
    node = found.add_argument_group("how the node of a server.properties is started")
    node.add_argument(
        "--override",
        dest="overrides",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="as for minikafka-broker; may be repeated",
    )
    node.add_argument("--cluster-id", metavar="ID", help="as for minikafka-broker")
    node.add_argument("--user", metavar="NAME", help="who runs it (none: who does now, or you)")
    return found
