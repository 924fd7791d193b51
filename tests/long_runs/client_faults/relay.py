"""The proxy that loses and delays the clients' requests and responses."""

import asyncio
from contextlib import suppress

from harness.brokers.broker import RunningBroker
from harness.protocol.relay import CLOSED, Proxy, Stream

from long_runs.client_faults.cells import LATE, OF_RESPONSES, REQUESTS, Fault, Twist
from long_runs.client_faults.frames import Request, Response
from long_runs.client_faults.injection import Injection
from minikafka.protocol.apis import ApiKey

_SILENCE_S = 8
"""A silent connection is closed after this time, because kafkajs would keep it forever."""
_MOMENTS = {ApiKey.PRODUCE: Fault.LATE_START, ApiKey.END_TXN: Fault.LATE_END}


class FaultyRelay(Proxy):
    """Serves all cells of one broker, and tells them apart by their client ids."""

    def __init__(self, broker: RunningBroker) -> None:
        super().__init__(broker)
        self.injections: dict[str | None, Injection] = {}

    async def _forward(self, client: Stream, broker: Stream) -> None:
        while True:
            request = Request(await client.read_frame())
            injection = self.injections.get(request.header.client_id)
            if injection is None or request.api not in REQUESTS:
                broker.writer.write(request.frame)
                client.writer.write(self._for_client(request.api, await broker.read_frame()))
            elif not await _Interception(injection, client, broker).forward(request):
                return


class _Interception:
    """Applies a cell's fault to a request on one connection."""

    def __init__(self, injection: Injection, client: Stream, broker: Stream) -> None:
        self._injection, self._client, self._broker = injection, client, broker
        self._backlog: list[Request] = []
        """The requests of the connection that the broker has not received."""
        self._is_delivered = asyncio.Event()

    async def forward(self, request: Request) -> bool:
        """Forward a request with its fault, if any. Return whether the connection stays open."""
        injection = self._injection
        if moment := _MOMENTS.get(request.api):
            await injection.reach(moment)
        fault = injection.fault_for(request.api)
        if fault is Fault.NONE or fault in OF_RESPONSES:
            return await self._exchange(request, fault)
        injection.note(f"{request} is {fault}")
        injection.happen()
        if fault in LATE:
            await self._hold(request)
        return False

    async def _exchange(self, request: Request, fault: Fault) -> bool:
        self._broker.writer.write(request.frame)
        response = Response(request, frame := await self._broker.read_frame())
        self._injection.note(f"{request} gets {response.error.name}")
        if fault is not Fault.NONE and response.error:
            self._injection.postpone()
        elif fault is not Fault.NONE:
            self._injection.note(f"the response is {fault}")
            self._injection.happen()
            if fault is Fault.SILENT:
                await self._stay_silent()
            if fault is not Fault.ERROR:
                return False
            frame = response.with_retriable_error()
        self._client.writer.write(frame)
        return True

    async def _stay_silent(self) -> None:
        """Collect the client's further requests until it closes the connection."""
        with suppress(TimeoutError, *CLOSED):
            async with asyncio.timeout(_SILENCE_S):
                while True:
                    self._backlog.append(Request(await self._client.read_frame()))

    async def _hold(self, request: Request) -> None:
        self._backlog.append(request)
        self._injection.hold(self._deliver)
        if self._injection.cell.twist is not Twist.RESET:
            await self._stay_silent()
        self._client.writer.close()
        await self._is_delivered.wait()

    async def _deliver(self) -> None:
        """Send the backlog, as TCP does when it retransmits for a connection that was closed."""
        self._client.writer.close()
        with suppress(*CLOSED):
            for request in list(self._backlog):
                self._injection.note(f"{request} arrives late")
                self._broker.writer.write(request.frame)
                if request.api is ApiKey.END_TXN:
                    # The broker needs the close: docs/design/coordinators.md#late-endtxn-requests
                    self._broker.writer.write_eof()
                    await self._broker.reader.read()
                    break
                await self._broker.read_frame()
        self._is_delivered.set()
