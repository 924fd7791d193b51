"""`minikafka up --faults`: a test cluster, controlled over HTTP."""

from __future__ import annotations

import asyncio
import json
import signal
from collections.abc import Mapping

from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.runtime.parent import call_when_orphaned
from minikafka.testing.cluster import Cluster
from minikafka.testing.errors import ClusterError
from minikafka.testing.http_api import HttpApi


def run_with_faults(
    brokers: int, config: Mapping[str, str], *, port: int, http_port: int, parent: int | None
) -> int:
    """Serve until a signal comes or the process `parent` ends. UsageError, ToolError."""
    try:
        with (
            Cluster(brokers, config=config, port=port) as cluster,
            _listen(cluster, http_port) as api,
        ):
            asyncio.run(_serve(api, parent))
    except ValueError as error:
        raise UsageError(str(error)) from error
    except ClusterError as error:
        raise ToolError(str(error)) from error
    return OK


def _listen(cluster: Cluster, port: int) -> HttpApi:
    try:
        return HttpApi(cluster, port)
    except (OSError, OverflowError) as error:
        raise ToolError(f"--http-port {port}: {error}") from error


async def _serve(api: HttpApi, parent: int | None) -> None:
    loop, stop = asyncio.get_running_loop(), asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop.set)
    call_when_orphaned(parent, stop.set)
    api.timeout = 0
    loop.add_reader(api.fileno(), api.handle_request)
    print(json.dumps({"event": "ready", **api.describe()}), flush=True)
    await stop.wait()
