"""Argument parser for `minikafka monitoring`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
Write prometheus.yml and alerts.yml for Prometheus, and dashboard.json for
Grafana. Existing files are never overwritten.

examples:
  minikafka monitoring monitoring
  minikafka monitoring monitoring kafka1:9404 kafka2:9404 kafka3:9404

more examples:
  minikafka monitoring monitoring --must-run billing --must-run shipping
"""


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka monitoring")
    found.add_argument(
        "directory", metavar="DIR", help="the output directory, which is created if necessary"
    )
    found.add_argument(
        "targets",
        nargs="*",
        metavar="HOST:PORT",
        help="the address at which each node serves its metrics, as set with --metrics-port "
        "(default: 127.0.0.1:9404)",
    )
    found.add_argument(
        "--must-run",
        action="append",
        default=[],
        metavar="GROUP",
        help="alert within minutes if this group has no members while records wait, or while its "
        "lag is unknown; may be repeated",
    )
    return with_help(found, _HELP)
