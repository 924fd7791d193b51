"""Keeps a node running while its metadata log lacks disk space or file descriptors.

During a shortage, the node neither leads, votes nor stores records. It still tracks the leader, so
that its broker can reach the active controller. The epochs that it learns need not be durable yet,
because it promises nothing in them. `read_ahead` keeps its metadata current meanwhile.

See docs/design/disks.md#a-full-metadata-log.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
from typing import TYPE_CHECKING, Final

from minikafka.server.disk_reserve import MIN_FREE_BYTES
from minikafka.server.log.errors import tolerating_shortage
from minikafka.server.raft_core.events import WriteFailed, WritesResumed

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from minikafka.server.raft_core.events import Event
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_runtime.log import RaftLog

_LOG = logging.getLogger("minikafka.quorum")

RETRY_S: Final = 1.0


class Shortage:
    """Tells the Raft state machine, through `step`, when a shortage begins and when it ends.

    `read_ahead` runs for as long as the state machine stores nothing.
    """

    def __init__(
        self,
        node: RaftNode,
        log: RaftLog,
        step: Callable[[Event], None],
        spawn: Callable[[Coroutine[None, None, None], str], asyncio.Task[None]],
        read_ahead: Callable[[], Coroutine[None, None, None]],
    ) -> None:
        self._node = node
        self._log = log
        self._step = step
        self._spawn = spawn
        self._read_ahead = read_ahead
        self._reading: asyncio.Task[None] | None = None
        self.is_active = self._is_closed = False
        self._needed_bytes = 0

    def close(self) -> None:
        self._is_closed = True
        self._stop_reading()

    def _stop_reading(self) -> None:
        if self._reading is not None:
            self._reading.cancel()
            self._reading = None

    def check_space(self, size: int) -> bool:
        """Return whether the leader may append `size` bytes, and report a shortage if not."""
        if self._log.has_space_for(size):
            return True
        self.report(OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), self._log.directory), size)
        return False

    def report(self, error: OSError, size: int = 0) -> None:
        """Handle a write of `size` bytes that has failed or would fail."""
        self._step(WriteFailed())
        self._log.space.write_failed(error)
        if not self._node.can_write and self._reading is None:
            self._reading = self._spawn(self._read_ahead(), "read ahead")
        if not self.is_active:
            self.is_active = True
            # With less space, the node would take its roles back only to fail again.
            self._needed_bytes = size + MIN_FREE_BYTES
            _LOG.error(
                "cannot write the metadata log, so this node %s until it can: %s",
                "refuses metadata changes" if self._node.is_leader else "leaves the quorum",
                error,
            )
            self._spawn(self._wait_for_end(), "wait for space")

    async def _wait_for_end(self) -> None:
        node, log = self._node, self._log
        while self.is_active:
            await asyncio.sleep(RETRY_S)
            if self._is_closed:
                return
            if not log.has_space_for(self._needed_bytes):
                continue
            with tolerating_shortage():
                log.write_election_state(
                    node.state.election_state(), node.kraft_version, node.voters
                )
                self.is_active = False
        _LOG.info("the metadata log in %s is writable again", log.directory)
        self._stop_reading()
        self._step(WritesResumed())
