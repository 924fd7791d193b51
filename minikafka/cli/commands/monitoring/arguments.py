"""Argument parser for `minikafka monitoring`."""

from __future__ import annotations

from argparse import ArgumentParser


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka monitoring",
        description="Write prometheus.yml and alerts.yml for Prometheus, and dashboard.json for "
        "Grafana. Files that exist are never replaced.",
    )
    found.add_argument("directory", metavar="DIR", help="where they go; it is made if need be")
    found.add_argument(
        "targets",
        nargs="*",
        metavar="HOST:PORT",
        help="the --metrics-port of each node (default: 127.0.0.1:9404)",
    )
    return found
