"""Linux's file system calls that PyPy's module `os` lacks, or for which it first copies the data.

The functions have the signatures of their counterparts in CPython's `os`.
"""

import errno
import os
from collections.abc import Sequence
from typing import Any, Final

# The package `cffi` is a front end to this built-in module, and would load a C parser.
import _cffi_backend as cffi

from minikafka.protocol.types import Buffer

_TYPE: Final = cffi.FFI().typeof
_BYTES, _ADDRESS = _TYPE("char[]"), _TYPE("size_t")
_LIBC: Final = cffi.load_library(None)


def _function(name: str, parameters: str) -> Any:
    try:
        return _LIBC.load_function(_TYPE(f"ssize_t(*)({parameters})"), name)
    except AttributeError:
        raise ImportError("on PyPy, minikafka needs Linux with glibc; use CPython here") from None


_pwrite = _function("pwrite64", "int, char *, size_t, int64_t")
# A `struct iovec` consists of an address and a length, so these take an array of such numbers.
_pwritev = _function("pwritev64", "int, size_t *, int, int64_t")
_preadv = _function("preadv64v2", "int, size_t *, int, int64_t, int")


def pwrite(fd: int, data: Buffer, position: int, /) -> int:
    array = data if type(data) is bytes else cffi.from_buffer(_BYTES, data)
    while (count := _pwrite(fd, array, len(data), position)) < 0:
        _raise_unless_interrupted()
    return int(count)


def pwritev(fd: int, buffers: Sequence[Buffer], position: int, /) -> int:
    return _transfer(_pwritev, fd, buffers, position)


def preadv(fd: int, buffers: Sequence[Buffer], position: int, flags: int, /) -> int:
    return _transfer(_preadv, fd, buffers, position, flags)


def _transfer(function: Any, fd: int, buffers: Sequence[Buffer], *arguments: int) -> int:
    arrays = [cffi.from_buffer(_BYTES, buffer) for buffer in buffers]
    vector = [part for each in arrays for part in (int(cffi.cast(_ADDRESS, each)), len(each))]
    try:
        while (count := function(fd, vector, len(arrays), *arguments)) < 0:
            _raise_unless_interrupted()
        return int(count)
    finally:
        for each in arrays:  # Until here, the arrays keep the collector from freeing the buffers.
            cffi.release(each)


def _raise_unless_interrupted() -> None:
    if (code := cffi.get_errno()) != errno.EINTR:
        raise OSError(code, os.strerror(code))
