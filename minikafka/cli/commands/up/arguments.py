"""Argument parser for `minikafka up`."""

from __future__ import annotations

from argparse import ArgumentParser, BooleanOptionalAction


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka up", description="Start, supervise and stop a cluster on this machine."
    )
    found.add_argument(
        "--brokers",
        type=int,
        metavar="N",
        help="how many (default: 3; with --faults and --console 4, for all scenes)",
    )
    found.add_argument(
        "--port",
        type=int,
        help="the first broker's; the others take those that follow, controllers those from 1000 "
        "above; 0: free ones (default: 9092, or 9192, 9292, … while others listen there)",
    )
    found.add_argument(
        "--metrics-port",
        type=int,
        metavar="PORT",
        help="serve /metrics, /livez and /readyz, without a login: the first broker there, the "
        "others on those that follow; 0: free ones",
    )
    found.add_argument("--data", metavar="DIR", help="data, settings and logs (default: ./cluster)")
    found.add_argument(
        "--dev",
        action="store_true",
        help="for trying things out: internal topics of one partition, no rebalance delay, and "
        "without --data a temporary directory",
    )
    found.add_argument(
        "--override",
        dest="overrides",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a setting of every broker; may be repeated",
    )
    found.add_argument(
        "--console", action="store_true", help="serve the console too; with --faults it has What if"
    )
    found.add_argument(
        "--console-port", type=int, metavar="PORT", help="for --console, as its own --port"
    )
    _add_test_cluster(found)
    found.add_argument(
        "--exit-with-parent",
        action=BooleanOptionalAction,
        help="stop when the process that has started it ends (default: with temporary data, "
        "unless started in the background)",
    )
    return found


def _add_test_cluster(found: ArgumentParser) -> None:
    found.add_argument(
        "--faults",
        action="store_true",
        help="a temporary cluster for tests, with faults, time and snapshots over HTTP; prints its "
        "addresses as one line of JSON",
    )
    found.add_argument(
        "--security",
        metavar="KIND",
        help="the same with tls, mtls, plain, scram-sha-256, scram-sha-512 or oauthbearer, and a "
        "file of settings for each user",
    )
    found.add_argument(
        "--user",
        dest="users",
        action="append",
        default=[],
        metavar="NAME[=PASSWORD]",
        help="for --security, besides admin; may be repeated",
    )
    found.add_argument(
        "--right",
        dest="rights",
        action="append",
        default=[],
        metavar="USER:RIGHT",
        help="for --security, such as 'alice:read,write topic orders'; may be repeated",
    )
    found.add_argument(
        "--http-port", type=int, metavar="PORT", help="for --faults (default: a free one)"
    )
