"""Implements `cub`, the utility that Confluent's Docker images use to wait until the brokers are
ready.
"""

import asyncio
from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.scripts.connecting import client_arguments
from minikafka_client import Timeout
from minikafka_client.cluster import Cluster
from minikafka_client.config import ClientConfig

_RETRY_S: Final = 0.1


def run(words: Sequence[str]) -> int:
    return run_async(_wait_for_brokers(_parser().parse_args(words)))


def _parser() -> ArgumentParser:
    parser = ArgumentParser("cub")
    ready = parser.add_subparsers(required=True).add_parser("kafka-ready", help="wait for brokers")
    ready.add_argument("expected_brokers", type=int, help="the number of brokers to wait for")
    ready.add_argument("timeout", type=int, help="the time limit in seconds")
    where = ready.add_mutually_exclusive_group(required=True)
    where.add_argument("-b", "--bootstrap_broker_list", "--bootstrap-servers", metavar="HOST:PORT")
    where.add_argument("-z", "--zookeeper_connect", help="this option is not supported; use -b")
    ready.add_argument("-c", "--config", metavar="FILE", help="a client properties file")
    ready.add_argument(
        "-s", "--security-protocol", help="this option is ignored; set security.protocol with -c"
    )
    return parser


async def _wait_for_brokers(options: Namespace) -> int:
    if options.zookeeper_connect is not None:
        raise UsageError("-z is not supported, because there is no ZooKeeper; use -b HOST:PORT")
    arguments = client_arguments(options.config)
    cluster = Cluster(ClientConfig.of(options.bootstrap_broker_list, arguments))
    deadline = cluster.deadline(options.timeout)
    try:
        while True:
            await cluster.refresh([], cluster.remaining(deadline))
            if len(cluster.nodes) >= options.expected_brokers:
                return OK
            await asyncio.sleep(_RETRY_S)
    except Timeout as error:
        raise ToolError(
            f"Expected {options.expected_brokers} brokers but found only {len(cluster.nodes)}: "
            f"{error}"
        ) from error
    finally:
        await cluster.close()
