"""A minimal client that sends pre-encoded requests over blocking sockets.

The client does not decode responses. It only checks fields at fixed byte offsets, so that the
broker dominates the measurement. The client's CPU time is reported next to the broker's.
"""

import select
import socket
import struct
import time
from typing import NamedTuple

from bench.frames import (
    FETCH_ERROR_AT,
    FETCH_PARTITION_ERROR_AT,
    FETCH_RECORDS_AT,
    Fetch,
    Produce,
)

_TIMEOUT_S = 60
_NO_ERROR = b"\0\0"


class UnexpectedResponse(Exception):
    """A request failed or got an unexpected response, so the round's results are invalid."""


def connect(host: str, port: int, *, receive_buffer_bytes: int | None = None) -> socket.socket:
    """Open a blocking connection, on which `sendmsg` returns only after sending all its data."""
    connection = socket.socket()
    if receive_buffer_bytes is not None:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer_bytes)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    timeout = struct.pack("@ll", _TIMEOUT_S, 0)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, timeout)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, timeout)
    connection.connect((host, port))
    return connection


def _send(connection: socket.socket, frames: list[bytes]) -> None:
    wanted = sum(map(len, frames))
    if (sent := connection.sendmsg(frames)) != wanted:
        raise UnexpectedResponse(
            f"the broker accepted only {sent} of {wanted} bytes within {_TIMEOUT_S} s"
        )


def _receive(connection: socket.socket, into: memoryview) -> None:
    filled = 0
    while filled < len(into):
        size = connection.recv_into(into[filled:], 0, socket.MSG_WAITALL)
        if size == 0:
            raise UnexpectedResponse("the broker closed the connection")
        filled += size


def produce_pipelined(
    connection: socket.socket, produce: Produce, count: int, in_flight: int
) -> None:
    """Send the Produce request `count` times, with at most `in_flight` requests outstanding."""
    frame, size, error_at = produce.frame, produce.response_bytes, produce.error_at
    buffer = bytearray(size * in_flight)
    view = memoryview(buffer)
    _send(connection, [frame] * min(in_flight, count))
    to_send = count - min(in_flight, count)
    answered = filled = 0
    while answered < count:
        received = connection.recv_into(view[filled:])
        if received == 0:
            raise UnexpectedResponse("the broker closed the connection")
        filled += received
        whole = filled // size
        for start in range(0, whole * size, size):
            _check_produced(buffer, start, size, error_at)
        rest = filled - whole * size
        buffer[:rest] = buffer[whole * size : filled]
        filled = rest
        answered += whole
        if more := min(whole, to_send):
            _send(connection, [frame] * more)
            to_send -= more


def _check_produced(buffer: bytearray, start: int, size: int, error_at: int) -> None:
    (announced,) = struct.unpack_from(">i", buffer, start)
    error = buffer[start + error_at : start + error_at + 2]
    if error != _NO_ERROR or announced != size - 4:
        raise UnexpectedResponse(
            f"unexpected Produce response with error code {int.from_bytes(error, signed=True)} "
            f"and a size of {announced} bytes"
        )


def produce_one_at_a_time(connection: socket.socket, produce: Produce, count: int) -> list[float]:
    """Send `count` Produce requests one at a time, and return their latencies in milliseconds."""
    frame, size, error_at = produce.frame, produce.response_bytes, produce.error_at
    response = bytearray(size)
    view = memoryview(response)
    clock = time.perf_counter_ns
    waits = []
    for _ in range(count):
        sent_at = clock()
        connection.sendall(frame)
        _receive(connection, view)
        waits.append((clock() - sent_at) / 1e6)
        _check_produced(response, 0, size, error_at)
    return waits


def produce_from_many(connections: list[socket.socket], produce: Produce, count: int) -> None:
    """Send `count` Produce requests in total, with one request in flight on each connection."""
    frame, size, error_at = produce.frame, produce.response_bytes, produce.error_at
    response = bytearray(size)
    view = memoryview(response)
    by_fd = {connection.fileno(): connection for connection in connections}
    poll = select.epoll()
    for connection in connections:
        poll.register(connection, select.EPOLLIN)
        connection.sendall(frame)
    to_send, outstanding = count - len(connections), len(connections)
    while outstanding:
        ready = poll.poll(_TIMEOUT_S)
        if not ready:
            raise UnexpectedResponse(f"the broker did not respond within {_TIMEOUT_S} s")
        for fd, _ in ready:
            connection = by_fd[fd]
            _receive(connection, view)
            _check_produced(response, 0, size, error_at)
            if to_send > 0:
                connection.send(frame)
                to_send -= 1
            else:
                outstanding -= 1
    poll.close()


class Fetched(NamedTuple):
    requests: int
    batch_bytes: int


def fetch_log(
    connection: socket.socket,
    fetch: Fetch,
    produce: Produce,
    end_offset: int,
    total_bytes: int,
    in_flight: int,
) -> Fetched:
    """Fetch a partition repeatedly from its start until `total_bytes` of whole batches have
    arrived. Return the number of requests and of bytes.

    The partition must contain only copies of the batch in `produce`. The client therefore knows
    which offsets a response will cover, and can send the next fetches before that response arrives.
    """
    # The broker returns the first batch whole, even if it exceeds `max_bytes`.
    buffer = bytearray(fetch.max_bytes + (2 << 20))
    view = memoryview(buffer)
    batches = max(1, fetch.max_bytes // produce.batch_bytes)
    step = batches * produce.record_count
    last = end_offset - step
    count = -(-total_bytes // (batches * produce.batch_bytes))
    offset = 0
    for _ in range(min(in_flight, count)):
        connection.sendall(fetch.at(offset))
        offset = offset + step if offset + step <= last else 0
    for number in range(count):
        _receive(connection, view[:4])
        (size,) = struct.unpack_from(">i", buffer)
        response = view[:size]
        _receive(connection, response)
        if number + in_flight < count:
            connection.sendall(fetch.at(offset))
            offset = offset + step if offset + step <= last else 0
        if _records_bytes(response) // produce.batch_bytes != batches:
            raise UnexpectedResponse(
                f"expected {batches} batches in a Fetch response, got {_records_bytes(response)} "
                "bytes"
            )
    return Fetched(count, count * batches * produce.batch_bytes)


def _records_bytes(response: memoryview) -> int:
    top = response[FETCH_ERROR_AT : FETCH_ERROR_AT + 2]
    error = response[FETCH_PARTITION_ERROR_AT : FETCH_PARTITION_ERROR_AT + 2]
    if top != _NO_ERROR or error != _NO_ERROR:
        raise UnexpectedResponse(
            f"Fetch failed with error 0x{top.hex()} and partition error 0x{error.hex()}"
        )
    size = shift = 0
    at = FETCH_RECORDS_AT
    while response[at] & 0x80:
        size |= (response[at] & 0x7F) << shift
        shift += 7
        at += 1
    size |= response[at] << shift
    if size <= 1:
        raise UnexpectedResponse("a Fetch response was empty although the log contains records")
    return size - 1
