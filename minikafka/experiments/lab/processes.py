"""Starts local brokers with `minikafka up` for measurements of speed.

The test kit is not used here, because its hooks would distort the brokers' speed.
"""

import asyncio
import os
import re
import signal
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from tempfile import TemporaryDirectory
from typing import Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.lab.background import uninterrupted
from minikafka.experiments.lab.meters import child_pids
from minikafka.runtime.interpreter import python_command, python_environment
from minikafka.runtime.system import SHIELDED_CHILD
from minikafka.server.settings.presets import TEMPORARY

_START_TIMEOUT_S: Final = 60
_STOP_TIMEOUT_S: Final = 60


@asynccontextmanager
async def local_brokers(
    count: int, settings: Mapping[str, str]
) -> AsyncIterator[tuple[str, list[int]]]:
    """Run `minikafka up` on free ports, and yield the bootstrap address and the brokers' pids."""
    with TemporaryDirectory(prefix="minikafka-bench-") as directory:
        command = [*python_command("-m", "minikafka"), "up", "--dev", "--port=0"]
        command += [f"--brokers={count}", f"--data={directory}", "--exit-with-stdin"]
        command += [f"--override={key}={value}" for key, value in {**TEMPORARY, **settings}.items()]
        # Shielding keeps the brokers alive after Ctrl-C, so that the experiment can
        # still delete its topics.
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            env=python_environment(),
            **SHIELDED_CHILD,
        )
        try:
            assert process.stdout is not None, "the process was started with stdout=PIPE"
            yield await _read_addresses(process.stdout), child_pids(process.pid)
        finally:
            if process.returncode is None:
                _kill_brokers(process.pid)
            assert process.stdin is not None, "the process was started with stdin=PIPE"
            process.stdin.close()
            # Until the brokers have exited, they can create files in the directory.
            await uninterrupted(process.communicate(), _STOP_TIMEOUT_S)


async def _read_addresses(output: asyncio.StreamReader) -> str:
    async with asyncio.timeout(_START_TIMEOUT_S):
        async for line in output:
            if banner := re.search(rb"listens? on (\S+);", line):
                return banner[1].decode()
    raise ExperimentError("`minikafka up` exited before the local brokers were listening")


def _kill_brokers(supervisor_pid: int) -> None:
    """Send SIGTERM and SIGINT to the `minikafka up` process, on systems that have these signals.

    The second signal makes that process kill its brokers without letting them flush their data.
    """
    if sys.platform != "win32":
        with suppress(ProcessLookupError):
            os.kill(supervisor_pid, signal.SIGTERM)
            os.kill(supervisor_pid, signal.SIGINT)
