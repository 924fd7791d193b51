"""Just enough of the kernel's FUSE protocol to serve the backing files of loop devices.

The file system has the files 0, 1, and so on. See <linux/fuse.h> for the structures.
"""

import errno
import os
import stat
import struct
from collections.abc import Sequence
from contextlib import suppress
from enum import IntEnum
from typing import Protocol

BLOCK_BYTES = 4096
_MAX_WRITE_BYTES = 1 << 20
_ROOT_INODE, _FIRST_FILE_INODE = 1, 2
_HEADER_BYTES, _WRITE_HEADER_BYTES = 40, 80
_CACHE_S = 86_400
_BIG_WRITES, _MAX_PAGES = 1 << 5, 1 << 22
_DIRECT_IO = 1


class _Opcode(IntEnum):
    LOOKUP = 1
    FORGET = 2
    GETATTR = 3
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    FSYNC = 20
    FLUSH = 25
    INIT = 26
    INTERRUPT = 36
    BATCH_FORGET = 42


_UNANSWERED = (_Opcode.FORGET, _Opcode.INTERRUPT, _Opcode.BATCH_FORGET)


class File(Protocol):
    size_bytes: int

    def read(self, position: int, size_bytes: int) -> bytes: ...
    def write(self, position: int, data: bytes) -> None: ...
    def flush(self) -> None: ...


def serve_request(connection: int, files: Sequence[File]) -> bool:
    """Answer the next request from /dev/fuse. Return False once the file system is unmounted."""
    try:
        request = os.read(connection, _MAX_WRITE_BYTES + BLOCK_BYTES)
    except BlockingIOError:  # The kernel has withdrawn the request.
        return True
    except OSError as error:
        if error.errno in (errno.ENODEV, errno.ECONNABORTED):
            return False
        raise
    opcode, request_id, inode = struct.unpack_from("=4xIQQ", request)
    if opcode not in _UNANSWERED:
        body = _answer(opcode, inode, request, files)
        status = -errno.ENOSYS if body is None else 0
        body = body or b""
        with suppress(FileNotFoundError):  # The caller has been killed.
            os.write(connection, struct.pack("=IiQ", 16 + len(body), status, request_id) + body)
    return True


def _answer(opcode: int, inode: int, request: bytes, files: Sequence[File]) -> bytes | None:
    """Return the body of the response, or None if the operation is not supported."""
    match opcode:
        case _Opcode.READ:
            position, size_bytes = struct.unpack_from("=8xQI", request, _HEADER_BYTES)
            return files[inode - _FIRST_FILE_INODE].read(position, size_bytes)
        case _Opcode.WRITE:
            position, size_bytes = struct.unpack_from("=8xQI", request, _HEADER_BYTES)
            files[inode - _FIRST_FILE_INODE].write(position, request[_WRITE_HEADER_BYTES:])
            return struct.pack("=I4x", size_bytes)
        case _Opcode.FSYNC:  # A loop device flushes its write cache in this way.
            files[inode - _FIRST_FILE_INODE].flush()
            return b""
        case _Opcode.INIT:
            flags, pages = _BIG_WRITES | _MAX_PAGES, _MAX_WRITE_BYTES // BLOCK_BYTES
            return struct.pack("=4I2H2IH34x", 7, 31, 0, flags, 16, 12, _MAX_WRITE_BYTES, 1, pages)
        case _Opcode.LOOKUP:
            inode = int(request[_HEADER_BYTES:-1]) + _FIRST_FILE_INODE
            return struct.pack("=4Q8x", inode, 0, _CACHE_S, _CACHE_S) + _attributes(inode, files)
        case _Opcode.GETATTR:
            return struct.pack("=Q8x", _CACHE_S) + _attributes(inode, files)
        case _Opcode.OPEN:
            return struct.pack("=8xI4x", _DIRECT_IO)
        case _Opcode.STATFS:
            return struct.pack("=40x3I28x", BLOCK_BYTES, 255, BLOCK_BYTES)
        case _Opcode.RELEASE | _Opcode.FLUSH:
            return b""
        case _:
            return None


def _attributes(inode: int, files: Sequence[File]) -> bytes:
    size_bytes, mode = 0, stat.S_IFDIR | 0o700
    if inode != _ROOT_INODE:
        size_bytes, mode = files[inode - _FIRST_FILE_INODE].size_bytes, stat.S_IFREG | 0o600
    return struct.pack("=2Q44x2I12xI4x", inode, size_bytes, mode, 1, BLOCK_BYTES)
