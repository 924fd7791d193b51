"""The application of a cell, which writes one output for each input.

It is written once for all clients. Their processes only make the library's calls, and say what the
library's documentation advises after an error. Instead of running a consumer, the application
resumes at its group's committed offset.
"""

import asyncio
from contextlib import suppress

from harness.third_party.producer_pools import Advice, ProducerPool, Refused

from long_runs.client_faults.cells import OF_A_SEND, Fault, Loop, Remedy
from long_runs.client_faults.injection import FAULTY_ATTEMPT, Injection
from long_runs.client_faults.verdict import INPUT_COUNT, History, Outcome, Output
from minikafka_client import Admin, TopicPartition

INPUT = TopicPartition("input", 0)
MAX_MESSAGE_BYTES = 1000
FILLER = "-"
"""The value of a record that only opens a transaction."""
TRANSACTION_TIMEOUT_S = 30
_SLOW_S = 4
"""The duration of a slow transaction, which is longer than the request timeout."""
_ATTEMPTS_MAX = 12
_RETRIES_MAX = 10


class Application:
    """`name` is its output topic, client id, group and transactional id."""

    def __init__(self, name: str, injection: Injection, pool: ProducerPool, admin: Admin) -> None:
        self.history = History()
        self._name, self._injection, self._pool, self._admin = name, injection, pool, admin
        self._cell = injection.cell

    async def run(self) -> None:
        """Process the inputs, but give up if the attempts keep failing."""
        process = self._transact if self._cell.loop.is_transactional else self._send_plainly
        await self._open()
        position = 0
        while position < INPUT_COUNT and self._injection.attempt < _ATTEMPTS_MAX:
            self._injection.attempt += 1
            position = await process(Output(position, self._injection.attempt))
            await self._injection.reach(Fault.LATE_AFTER)
        self.history.has_finished = position >= INPUT_COUNT

    async def check_offset(self, expected: int) -> None:
        """Record whether a restart would resume anywhere else than at `expected`."""
        if (offset := await self._committed_offset()) != expected:
            self._injection.note(f"the committed offset is {offset} instead of {expected}")
            self.history.has_seen_wrong_offset = True

    async def close(self) -> None:
        with suppress(Refused, TimeoutError):  # A failed producer may be unable to close.
            async with asyncio.timeout(3):
                await self._call("close")

    async def _transact(self, output: Output) -> int:
        """Run one transaction, and return the next input."""
        outcomes = self.history.outcomes
        outcomes[output] = Outcome.ABORTED
        try:
            if await self._fill_transaction(output):
                await self._commit(output)
                return output.input + 1
        except Refused as error:
            if error.advice is not Advice.ABORT or self._cell.remedy is Remedy.REPLACE:
                await self._replace_producer()
                return await self._committed_offset()
            if self._cell.client == "franz-go" and outcomes[output] is Outcome.UNKNOWN:
                return await self._committed_offset()  # Its session aborts a failed commit itself.
        try:
            await self._call("abort")
            outcomes[output] = Outcome.ABORTED
            self._injection.end_outage()
        except Refused:
            await self._replace_producer()
        return await self._committed_offset()

    async def _fill_transaction(self, output: Output) -> bool:
        """Begin a transaction with an output and its input's offset. Return whether to commit."""
        cell, is_faulty = self._cell, output.attempt == FAULTY_ATTEMPT
        await self._call(f"begin {output.input}")
        if cell.fault is Fault.TIMED_OUT and is_faulty:
            await self._call(f"send {FILLER}")
            await self._call("flush")
            await asyncio.sleep(TRANSACTION_TIMEOUT_S + 3)
        await self._send(output)
        if cell.loop is Loop.ABORT_SLOW and output.attempt == FAULTY_ATTEMPT + 1:
            await asyncio.sleep(_SLOW_S)
        if aborts := cell.loop.aborts and is_faulty:
            await self._wait_for_fault()
        if cell.remedy:
            await self._call("flush")
        if not aborts or cell.request not in (None, *OF_A_SEND):
            await self._call(f"offset {output.input + 1}")
        return not aborts

    async def _commit(self, output: Output) -> None:
        outcomes = self.history.outcomes
        outcomes[output] = Outcome.UNKNOWN
        await self._call("commit")
        outcomes[output] = Outcome.CONFIRMED
        self._injection.end_outage()
        try:
            await self._call("flush")  # Only the verdict uses this result.
        except Refused:
            outcomes[output] = Outcome.COMMITTED_UNSENT
        await self.check_offset(output.input + 1)

    async def _send_plainly(self, output: Output) -> int:
        """Send an output without a transaction, and return the next input."""
        self.history.outcomes[output] = Outcome.UNKNOWN
        try:
            await self._send(output)
        except Refused:  # The producer accepts no more records.
            await self._replace_producer()
            return output.input + 1
        try:
            if self._cell.loop is Loop.PURGE and output.attempt == FAULTY_ATTEMPT:
                await self._wait_for_fault()
                await self._call("purge")
            await self._call("flush")
            self.history.outcomes[output] = Outcome.CONFIRMED
        except Refused:
            if self._cell.remedy is Remedy.REPLACE:
                await self._replace_producer()
        self._injection.end_outage()
        return output.input + 1

    async def _send(self, output: Output) -> None:
        is_large = self._cell.fault is Fault.TOO_LARGE and output.attempt == FAULTY_ATTEMPT
        await self._call(f"send {output}{FILLER * 2 * MAX_MESSAGE_BYTES if is_large else ''}")

    async def _wait_for_fault(self) -> None:
        """Wait until the fault has hit the send, and the client has had time to notice it."""
        if self._cell.request in OF_A_SEND:
            await self._injection.has_happened.wait()
            await asyncio.sleep(0.05)

    async def _committed_offset(self) -> int:
        """Return the group's offset, once no transaction has one pending."""
        timeout_ms = 2000 * TRANSACTION_TIMEOUT_S
        offsets = await self._admin.list_group_offsets(self._name, [INPUT], timeout_ms=timeout_ms)
        return offsets.get(INPUT, 0)

    async def _open(self) -> None:
        kind = "transactional" if self._cell.loop.is_transactional else "plain"
        while True:
            self.history.producer_count += 1
            try:
                return await self._call(f"open {self._name} {kind}")
            except Refused:
                await self.close()
                await asyncio.sleep(1)

    async def _replace_producer(self) -> None:
        await self.close()
        await self._open()

    async def _call(self, command: str) -> None:
        """Run a command, and repeat it while the library advises that. Raises Refused."""
        producer = f"{self._name}.{self.history.producer_count}"
        for retries_left in reversed(range(_RETRIES_MAX)):
            try:
                await self._pool.call(producer, command)
            except Refused as error:
                self._injection.note(f"> {command[:40]}: {error.advice} after {str(error)[:300]}")
                if error.advice is not Advice.RETRY or not retries_left:
                    self._injection.end_outage()
                    raise
            else:
                self._injection.note(f"> {command[:40]}")
                return
