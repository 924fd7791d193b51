"""Runs local brokers under Python's sampling profiler, on Linux.

Each broker is the child of its own profiler. Many systems let a user other than root read only the
memory of a descendant, so a profiler could not attach to the brokers of `minikafka up`.
"""

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.lab.background import uninterrupted
from minikafka.experiments.lab.meters import child_pids
from minikafka.runtime.interpreter import python_command, python_environment
from minikafka.runtime.ports import reserving_ports
from minikafka.runtime.system import SHIELDED_CHILD
from minikafka.server.settings.presets import DEV, TEMPORARY, replicated

_HOST: Final = "127.0.0.1"
_CLUSTER_ID: Final = "c2FtcGxlZC1icm9rZXJzIQ"
_TIMEOUT_S: Final = 60
_PROFILER: Final = ("-m", "profiling.sampling", "run", "--mode=cpu", "--all-threads", "-r", "250")


@asynccontextmanager
async def sampled_brokers(
    count: int, settings: Mapping[str, str], directory: Path
) -> AsyncIterator[str]:
    """Run a cluster with its data in `directory`, and yield its bootstrap address.

    After the block, `directory` has each broker's collapsed stacks in `broker-N.stacks`.
    """
    async with AsyncExitStack() as stack:
        with reserving_ports(_HOST, stack.enter_context(ExitStack())) as reserve:
            clients = {n: f"{_HOST}:{reserve(0)}" for n in range(1, count + 1)}
            voters = {n: f"{_HOST}:{reserve(0)}" for n in clients}
        shared = {**DEV, **TEMPORARY, **replicated(count), **settings}
        shared["controller.quorum.voters"] = ",".join(f"{n}@{at}" for n, at in voters.items())
        outputs = []
        for n in clients:
            listeners = f"PLAINTEXT://{clients[n]},CONTROLLER://{voters[n]}"
            own = shared | {"node.id": str(n), "listeners": listeners}
            outputs.append(await stack.enter_async_context(_sampled(directory, f"broker-{n}", own)))
        async with asyncio.timeout(_TIMEOUT_S):
            for n, output in zip(clients, outputs, strict=True):
                if not (await output.readline()).startswith(b"{"):
                    log = (directory / f"broker-{n}.log").read_text(errors="replace").strip()
                    raise ExperimentError(f"broker {n} did not start under the profiler: {log}")
        yield ",".join(clients.values())


@asynccontextmanager
async def _sampled(
    directory: Path, name: str, settings: Mapping[str, str]
) -> AsyncIterator[asyncio.StreamReader]:
    """Run one broker, and yield its output, in which a line of JSON says that it is ready."""
    with (directory / f"{name}.log").open("wb") as log:
        profiler = await asyncio.create_subprocess_exec(
            *python_command(*_PROFILER, "--collapsed", f"--output={name}.stacks"),
            *("-m", "minikafka.broker", "--json", "--exit-with-stdin"),
            *(f"--cluster-id={_CLUSTER_ID}", f"--override=log.dirs={name}"),
            *(f"--override={key}={value}" for key, value in settings.items()),
            cwd=directory,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=log,
            env=python_environment(),
            **SHIELDED_CHILD,
        )
    try:
        assert profiler.stdout is not None, "the process was started with stdout=PIPE"
        yield profiler.stdout
    finally:
        # The profiler writes its file when the broker ends. A graceful shutdown would be in it.
        if sys.platform != "win32" and profiler.returncode is None:
            for broker in child_pids(profiler.pid):
                with suppress(ProcessLookupError):
                    os.kill(broker, signal.SIGKILL)
        assert profiler.stdin is not None, "the process was started with stdin=PIPE"
        profiler.stdin.close()
        await uninterrupted(profiler.communicate(), _TIMEOUT_S)
