"""Argument parser for `minikafka monitoring`."""

from __future__ import annotations

from argparse import ArgumentParser


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka monitoring",
        description="Write prometheus.yml and alerts.yml for Prometheus, and dashboard.json for "
        "Grafana. Existing files are never overwritten.",
    )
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
    return found
