"""Runs a controller process whose brokers are imitated, so that its partitions need no logs."""

import asyncio
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from typing import Final
from uuid import UUID

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ChannelError
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.lab.background import in_background, uninterrupted
from minikafka.experiments.lab.meters import cpu_s
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.messages.broker_heartbeat import (
    BrokerHeartbeatRequest,
    BrokerHeartbeatResponse,
)
from minikafka.protocol.messages.broker_registration import (
    BrokerRegistrationRequest,
    BrokerRegistrationResponse,
    Feature,
    Listener,
)
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from minikafka.runtime.interpreter import python_command, python_environment
from minikafka.runtime.system import SHIELDED_CHILD
from minikafka.server.metadata.features import SUPPORTED
from minikafka.server.settings.presets import TEMPORARY

_HOST: Final = "127.0.0.1"
_CLUSTER_ID: Final = "bG9uZS1jb250cm9sbGVyIQ"
_TIMEOUT_S: Final = 900
_PING_INTERVAL_S: Final = 0.02


class LoneController:
    """The only voter of a cluster, and a connection on which its brokers' requests are sent.

    Attributes:
        pids: A list with the id of the controller's process. It is empty on systems where other
            processes cannot be measured.
    """

    def __init__(self, pid: int, channel: Channel) -> None:
        self.pids = [pid] if sys.platform == "linux" else []
        self._longest_pause_s = 0.0
        self._has_responded = asyncio.Event()
        self._channel = channel

    async def register(self, broker_id: int) -> int:
        """Register and unfence a broker, and return its epoch."""
        host, port = self._channel.address
        request = BrokerRegistrationRequest(
            broker_id=broker_id,
            cluster_id=_CLUSTER_ID,
            incarnation_id=UUID(int=broker_id),
            # The controller connects only to a listener with the inter-broker listener's name.
            listeners=[Listener(name="UNUSED", host=host, port=port)],
            features=[
                Feature(name=name, min_supported_version=lowest, max_supported_version=highest)
                for name, (lowest, highest) in SUPPORTED.items()
            ],
            log_dirs=[UUID(int=1000 + broker_id)],
        )
        response = await self._channel.call(request, BrokerRegistrationResponse, _TIMEOUT_S)
        _check(response.error_code)
        await self.heartbeat(broker_id, response.broker_epoch)
        return response.broker_epoch

    async def heartbeat(self, broker_id: int, epoch: int, *, want_fence: bool = False) -> None:
        """Send a broker's heartbeat, and wait until the controller has committed its effects."""
        request = BrokerHeartbeatRequest(
            broker_id=broker_id,
            broker_epoch=epoch,
            current_metadata_offset=epoch,
            want_fence=want_fence,
        )
        _check((await self._channel.call(request, BrokerHeartbeatResponse, _TIMEOUT_S)).error_code)

    async def create_topic(self, name: str, partitions: int, replicas: int) -> None:
        topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=replicas)
        request = CreateTopicsRequest(topics=[topic], timeout_ms=1000 * _TIMEOUT_S)
        response = await self._channel.call(request, CreateTopicsResponse, _TIMEOUT_S)
        _check(response.topics[0].error_code)

    async def longest_pause_s(self) -> float:
        """Return the most CPU time that the controller has used while a request was waiting."""
        self._has_responded.clear()
        async with asyncio.timeout(_TIMEOUT_S):
            await self._has_responded.wait()
        return self._longest_pause_s

    async def watch_pauses(self, channel: Channel) -> None:
        """Measure the controller's pauses by sending trivial requests on `channel`."""
        request = ApiVersionsRequest()
        while True:
            before_s = cpu_s(self.pids)
            await channel.call(request, ApiVersionsResponse, _TIMEOUT_S, at_most=0)
            self._longest_pause_s = max(cpu_s(self.pids) - before_s, self._longest_pause_s)
            self._has_responded.set()
            await asyncio.sleep(_PING_INTERVAL_S)


@asynccontextmanager
async def lone_controller(directory: str) -> AsyncIterator[LoneController]:
    """Start a controller on the data in `directory`, and kill it at the end of the block.

    Raises ExperimentError if the controller exits or refuses a request.
    """
    with socket.create_server((_HOST, 0)) as unused:
        port = unused.getsockname()[1]
    settings = {
        **TEMPORARY,
        "process.roles": "controller",
        "node.id": 0,
        "listeners": f"CONTROLLER://{_HOST}:{port}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"0@{_HOST}:{port}",
        "log.dirs": Path(directory, "data"),
        # The imitated brokers send no periodic heartbeats.
        "broker.session.timeout.ms": 86_400_000,
    }
    command = python_command("-m", "minikafka.broker", "--json", "--exit-with-stdin")
    process = await asyncio.create_subprocess_exec(
        *command,
        f"--cluster-id={_CLUSTER_ID}",
        *(f"--override={key}={value}" for key, value in settings.items()),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
        env=python_environment(),
        **SHIELDED_CHILD,
    )

    async def connect() -> Channel:
        return await open_channel(_HOST, port, client_id="bench", timeout_s=_TIMEOUT_S)

    try:
        assert process.stdout is not None, "the process was started with stdout=PIPE"
        if not await process.stdout.readline():
            raise ExperimentError("the controller exited before it was ready")
        with closing(await connect()) as channel, closing(await connect()) as second:
            controller = LoneController(process.pid, channel)
            async with in_background(controller.watch_pauses(second)):
                yield controller
    except ChannelError as error:
        raise ExperimentError(f"the controller stopped responding: {error}") from error
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await uninterrupted(process.communicate(), _TIMEOUT_S)


def _check(code: int) -> None:
    if code:
        raise ExperimentError(f"the controller refused a request with {ErrorCode(code).name}")
