"""The sending half of a connection: answers to the transport, by the cheapest way (NetworkSend).

Answers given while the frames of one read are served are joined into one write. Answers
with regions of files are read and written at once when small, or go through a pipe (`pipe_sender`);
large ones go to a region sender (`region_sender`) unless one sendfile takes all, and while that is
at work everything queues behind it.

TLS: the transport encrypts. What cannot be done with an encrypted one (a pipe, sendfile) is decided
in `min_piped_bytes` and `should_sendfile`.
"""

import asyncio
import logging
from collections.abc import Sequence
from socket import socket
from struct import Struct
from typing import Final

from minikafka.network.client_connection import ClientConnection
from minikafka.network.limits import SendPath
from minikafka.network.mute_state import CLOSED, SENDING, WRITE_PAUSED, MuteState
from minikafka.network.pipe_sender import (
    MAX_PIPED_BYTES,
    NEVER,
    PipeRefusedError,
    PipeSender,
    min_piped_bytes,
)
from minikafka.network.plain_socket import plain_socket_fd
from minikafka.network.region_sender import (
    TURN_BYTES,
    Part,
    RegionLostError,
    RegionSender,
    SendfileRefusedError,
    SendfileSender,
    WriteSender,
    read_region,
    release_regions,
    should_sendfile,
    try_sendfile,
)
from minikafka.runtime.buffers import Buffer
from minikafka.runtime.disk import FileRegion

logger = logging.getLogger(__name__)

_pack_size = Struct(">i").pack

_JOINED_MAX_BYTES: Final = 64 << 10
"""Answers joined before they are written: what a transport takes before it pauses us."""

_UNJOINED_FROM_BYTES: Final = 32 << 10
"""Answers from here on are written by themselves: copying them costs more than a write."""

_AT_ONCE_BYTES: Final = 128 << 10
"""Answers with regions up to this size need no sender: they are read and written in one go.

64 KiB fetches, one run each on a loaded machine: 84 -> 73 µs of CPU, 49 -> 40 of it in user mode.
"""


class ResponseSender:
    """Sends answers in the order in which it gets them.

    While more answers may follow at once, `collected` is a list of what is not written yet; who
    made it calls `uncork`. `active` is set whenever the peer has taken something.
    """

    __slots__ = (
        "_collected_bytes",
        "_connection",
        "_duplicate",
        "_mute_state",
        "_pipe",
        "_region_sender",
        "_send_path",
        "_socket_fd",
        "_transport",
        "active",
        "collected",
    )

    _transport: asyncio.Transport

    def __init__(
        self,
        connection: ClientConnection,
        mute_state: MuteState,
        pipe: PipeSender,
        send_path: SendPath,
    ) -> None:
        self._connection = connection
        self._mute_state = mute_state
        self._pipe = pipe
        self._send_path = send_path
        self._socket_fd = -1
        self._duplicate: socket | None = None
        self._region_sender: RegionSender | None = None
        self.active = False
        self.collected: list[Buffer] | None = None
        self._collected_bytes = 0

    def use(self, transport: asyncio.Transport) -> None:
        """The connection is there: see what its transport allows."""
        self._transport = transport
        self._connection.min_piped_bytes = min_piped_bytes(self._send_path, transport)
        if self._connection.min_piped_bytes < NEVER:
            self._socket_fd = plain_socket_fd(transport)

    def send(self, parts: Sequence[Part]) -> None:
        """Send an answer whose turn it is; one without parts is none."""
        if len(parts) == 1 and type(parts[0]) is bytes:
            size = len(parts[0])
        elif 1 < len(parts) < 4 and type(parts[1]) is FileRegion and self._send_region(*parts):  # type: ignore[arg-type]
            return
        elif FileRegion in map(type, parts):
            self._send_regions(parts)
            return
        elif parts:
            size = sum(map(len, parts))  # type: ignore[arg-type]  # none is a region
        else:
            return
        if self._region_sender is not None:
            self._region_sender.parts.extend((_pack_size(size), *parts))
        elif size >= _UNJOINED_FROM_BYTES:
            if self.collected:
                self.flush()
            # One system call for all of them, and no copy.
            self._transport.writelines((_pack_size(size) + parts[0], *parts[1:]))  # type: ignore[arg-type,operator]
        elif (collected := self.collected) is not None:
            collected.append(_pack_size(size))
            collected += parts  # type: ignore[arg-type]
            self._collected_bytes += size
            if self._collected_bytes >= _JOINED_MAX_BYTES:
                self.flush()
        else:
            self._transport.write(b"".join((_pack_size(size), *parts)))  # type: ignore[arg-type]

    def flush(self) -> None:
        """Hand the collected answers to the transport, and go on collecting."""
        if self.collected:
            self.uncork()
            self.collected = []

    def uncork(self) -> None:
        """Hand the collected answers to the transport, and collect no more."""
        collected, self.collected, self._collected_bytes = self.collected, None, 0
        if collected and not self._transport.is_closing():
            self._transport.write(b"".join(collected))

    def _send_region(self, head: Part, region: FileRegion, tail: Part = b"") -> bool:
        """Send one region without a sender; False, with nothing sent, where that cannot be done."""
        if (
            region.size < self._connection.min_piped_bytes
            or self._region_sender is not None
            or type(head) is not bytes
            or type(tail) is not bytes
        ):
            return False
        size = len(head) + region.size + len(tail)
        if size > MAX_PIPED_BYTES:
            return self._sendfile_at_once(_pack_size(size) + head, region, tail)
        if self.collected:
            self.flush()
        transport = self._transport
        if transport.is_closing():
            return False
        if transport.get_write_buffer_size():
            # This consumer asks faster than it reads. From now on its next request waits until the
            # transport is empty, so that the pipe can be used: a tenth less CPU at 64 KiB.
            transport.set_write_buffer_limits(high=0)
            return False
        try:
            rest = self._pipe.send(self._socket_fd, _pack_size(size) + head, region, tail)
        except PipeRefusedError as error:
            logger.warning("%s:%d: no pipe, reading instead: %s", *self._connection.peer, error)
            self._connection.min_piped_bytes = NEVER
            return False
        except (RegionLostError, OSError) as error:
            self._connection.abort(str(error))
        else:
            if rest:
                transport.write(rest)
        region.release()
        return True

    def _sendfile_at_once(self, head: bytes, region: FileRegion, tail: bytes) -> bool:
        """For a consumer that keeps up, once a `SendfileSender` has worked for it."""
        duplicate, transport, collected = self._duplicate, self._transport, self.collected
        if (
            duplicate is None
            or self._send_path != "auto"
            or region.size > TURN_BYTES
            or region.file.fileno() is None
            or transport.get_write_buffer_size()
            or transport.is_closing()
        ):
            return False
        if collected:
            head = b"".join((*collected, head))
            collected.clear()
        sent = try_sendfile(duplicate, head, region)
        if sent < len(head) + region.size:
            parts = (head, region, tail) if sent < len(head) else (region, tail)
            position = sent if sent < len(head) else sent - len(head)
            self._start(SendfileSender(transport, duplicate, parts, self.pump, position))
            return True
        region.release()
        if collected is None:
            transport.write(tail)
        else:
            collected.append(tail)  # it shares a packet with the next answer
        return True

    def _send_regions(self, parts: Sequence[Part]) -> None:
        size = sum([part.size if isinstance(part, FileRegion) else len(part) for part in parts])
        framed = [_pack_size(size), *parts]
        if type(parts[0]) is bytes:  # one system call less
            framed[:2] = [_pack_size(size) + parts[0]]
        if self._region_sender is not None:
            self._region_sender.parts.extend(framed)
            return
        if (
            size <= _AT_ONCE_BYTES
            and self._send_path != "sendfile"
            and not self._mute_state.reasons & WRITE_PAUSED
        ):
            self._send_at_once(framed)
            return
        self.flush()
        transport = self._transport
        sender: RegionSender | None = None
        if should_sendfile(self._send_path, size, transport, parts):
            try:
                self._duplicate = self._duplicate or transport.get_extra_info("socket").dup()
                sender = SendfileSender(transport, self._duplicate, framed, self.pump)
            except OSError as error:
                self._refuse_sendfile(error)  # no descriptor is left for the duplicate
        self._start(
            sender or WriteSender(transport, framed, self._is_write_paused, self._pump_soon)
        )

    def _start(self, sender: RegionSender) -> None:
        self._region_sender = sender
        self._mute_state.reasons |= SENDING
        self.pump()

    def _send_at_once(self, parts: Sequence[Part]) -> None:
        self.flush()
        try:
            data = [
                read_region(part, 0, part.size) if isinstance(part, FileRegion) else part
                for part in parts
            ]
        except (RegionLostError, OSError) as error:
            self._connection.abort(str(error))
            return
        finally:
            release_regions(parts)
        self._transport.writelines(data)

    def pump(self) -> None:
        """Go on with an answer that a region sender is at work on, if there is one."""
        sender = self._region_sender
        if sender is None or self._mute_state.reasons & CLOSED:
            return
        self.active = True
        try:
            if not sender.pump():
                return
        except SendfileRefusedError as error:
            self._refuse_sendfile(error)
            assert isinstance(sender, SendfileSender)
            rest, position = sender.take_rest()
            sender.close()
            self._region_sender = WriteSender(
                self._transport, rest, self._is_write_paused, self._pump_soon, position
            )
            self._pump_soon()
            return
        except (RegionLostError, OSError) as error:
            # A peer that has gone is an OSError, too; `close` releases the rest.
            self._connection.abort(str(error))
            return
        self._region_sender = None
        sender.close()
        self._connection.unmute(SENDING)

    def _refuse_sendfile(self, error: Exception) -> None:
        logger.warning("%s:%d: no sendfile, reading instead: %s", *self._connection.peer, error)
        self._send_path = "write"

    def _pump_soon(self) -> None:
        asyncio.get_running_loop().call_soon(self.pump)

    def _is_write_paused(self) -> bool:
        return self._mute_state.reasons & WRITE_PAUSED != 0

    def close(self) -> None:
        """The connection is gone: release what has not been sent."""
        self.collected = None
        sender, self._region_sender = self._region_sender, None
        if sender is not None:
            sender.close()
        if self._duplicate is not None:
            self._duplicate.close()
