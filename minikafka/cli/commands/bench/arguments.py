"""Argument parser for `minikafka bench`."""

from __future__ import annotations

from argparse import ArgumentParser
from pathlib import Path

from minikafka.cli.connecting.arguments import add_client_settings


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka bench",
        description="Answer questions about Kafka with measurements and pictures.",
    )
    actions = found.add_subparsers(dest="action", required=True)
    actions.add_parser("list", help="the experiments, and the loads that can be profiled")

    run = actions.add_parser("run", help="run experiments and store their results")
    run.add_argument("names", nargs="+", metavar="NAME", help="of an experiment, or `all`")
    run.add_argument("--full", action="store_true", help="longer loads, more rounds and sizes")
    # The address has no default from the environment, so that a cluster is only put under load when
    # the user names it explicitly.
    run.add_argument(
        "-b",
        "--bootstrap-server",
        metavar="HOST:PORT",
        help="put this cluster under load, on temporary topics (default: start local brokers)",
    )
    add_client_settings(run)

    report = actions.add_parser("report", help="make one HTML page from the stored results")
    form = report.add_mutually_exclusive_group()
    form.add_argument(
        "-o", "--output", type=Path, metavar="FILE", help="default: report.html beside the results"
    )
    form.add_argument("--markdown", type=Path, metavar="DIR", help="write Markdown pages instead")

    profile = actions.add_parser("profile", help="draw a flame graph of a broker under a load")
    profile.add_argument(
        "load", nargs="?", default="produce-16k", help="see `list` (default: %(default)s)"
    )
    profile.add_argument("--seconds", type=int, default=10, help="how long (default: %(default)s)")
    profile.add_argument(
        "-o", "--output", type=Path, metavar="FILE", help="default: LOAD.svg beside the results"
    )

    for action in (run, report, profile):
        action.add_argument(
            "--results",
            type=Path,
            default=Path("bench-results"),
            metavar="DIR",
            help="where results are kept (default: ./%(default)s)",
        )
    for action in (run, report):
        action.add_argument(
            "--strict", action="store_true", help="exit 1 if the figures contradict an answer"
        )
    return found
