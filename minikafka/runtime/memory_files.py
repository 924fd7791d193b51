"""Makes in-memory data readable through a file path, because the `ssl` module loads keys and CRLs
only from paths.

On Windows, the data is written to a file in the user's private temporary directory. That file
exists only until the `with` block exits.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from tempfile import TemporaryDirectory, TemporaryFile
from typing import IO, Final

_MFD_CLOEXEC: Final = 1


@contextmanager
def secret_as_path(content: bytes) -> Iterator[str]:
    """Yield a path from which the secret `content` can be read once.

    Except on Windows, the path refers to a pipe, so the secret is never written to disk. Raises
    `ValueError` if the content does not fit into the pipe's buffer.
    """
    if sys.platform == "win32":
        with as_path(content) as path:
            yield path
    else:
        reading, writing = os.pipe()
        try:
            with os.fdopen(writing, "wb", buffering=0) as pipe:
                os.set_blocking(writing, False)
                if pipe.write(content) != len(content):
                    raise ValueError("the key or the certificate chain is too long")
            yield f"/dev/fd/{reading}"
        finally:
            os.close(reading)


@contextmanager
def as_path(content: bytes) -> Iterator[str]:
    """Yield the path of a temporary file that contains `content`, which may have any size. Read the
    file only once.
    """
    if sys.platform == "win32":
        with TemporaryDirectory(prefix="minikafka-") as directory:
            with open(f"{directory}/content", "wb") as file:
                file.write(content)
            yield file.name
    else:
        with _anonymous_file() as file:
            file.write(content)
            file.flush()
            file.seek(0)
            yield f"/dev/fd/{file.fileno()}"


def _anonymous_file() -> IO[bytes]:
    """Prefer a file in memory, because a container may have no writable temporary directory.

    The call goes to the C library, because portable builds of Python lack `os.memfd_create`.
    """
    with suppress(ImportError, AttributeError):
        import ctypes  # noqa: PLC0415  # It loads slowly, and some Pythons lack it.

        if (fd := ctypes.CDLL(None).memfd_create(b"content", _MFD_CLOEXEC)) >= 0:
            return os.fdopen(fd, "w+b")
    return TemporaryFile()
