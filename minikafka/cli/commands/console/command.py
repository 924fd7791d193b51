"""Implements `minikafka console`, which serves the web console until it receives a signal.

The console can be started before the cluster is running.
"""

from __future__ import annotations

import asyncio
from argparse import Namespace

from minikafka.cli.commands.console.starting import running_console
from minikafka.cli.connecting.client_configs import ADMIN, configured_arguments
from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK


def run(options: Namespace) -> int:
    """Print the console's URL and serve requests until the process receives a signal."""
    client = configured_arguments(options, ADMIN)
    bootstrap = client.pop("bootstrap", options.bootstrap_server)

    async def serve() -> int:
        with running_console(
            bootstrap,
            options.port,
            client=client,
            host=options.host,
            read_only=options.read_only,
            schema_registry=options.schema_registry,
        ) as url:
            print(f"minikafka: the console of {bootstrap} is at {url}", flush=True)
            await asyncio.Event().wait()
        return OK

    return run_async(serve())
