"""Tells a file that does not exist from one that cannot be examined.

`os.path.exists`, `os.access` and `pathlib` answer "no" after any error. A caller that believes
that answer skips a file that holds records, formats a directory that is in use, or tells an
operator who lacks a permission that the data is gone.
"""

import errno
import os
from stat import S_ISDIR, S_ISREG
from typing import Final

from minikafka.runtime.system import native_path

_NAME_ERRORS: Final = (errno.ENAMETOOLONG, errno.EINVAL, errno.EILSEQ, errno.EBADF)
"""The errors with which file systems reject a name. Wine answers EBADF for a device's name."""
_NETWORK_ERRORS: Final = (53, 67)
"""Windows' ERROR_BAD_NETPATH and ERROR_BAD_NET_NAME, which Python reports as ENOENT."""


def path_exists(path: str | os.PathLike[str]) -> bool:
    """Return whether `path` leads to a file of any type. Raises `OSError` if that is unknown."""
    return _mode(path) is not None


def is_directory(path: str | os.PathLike[str]) -> bool:
    """Return whether `path` leads to a directory. Raises `OSError` if that is unknown."""
    return S_ISDIR(_mode(path) or 0)


def is_regular_file(path: str | os.PathLike[str]) -> bool:
    """Return whether `path` leads to a regular file. Raises `OSError` if that is unknown."""
    return S_ISREG(_mode(path) or 0)


def _mode(path: str | os.PathLike[str]) -> int | None:
    path = os.fspath(path)
    try:
        return os.stat(native_path(path)).st_mode
    except ValueError:  # The name contains a null character, or cannot be encoded.
        return None
    except OSError as error:
        # On Windows, `abspath` would replace a path that ends in `con.x` with the device's.
        if _proves_absence(error, os.path.normpath(path)):
            return None
        if isinstance(error, FileNotFoundError):  # Callers would tolerate an error of this type.
            raise OSError(errno.EIO, error.strerror, path) from error
        raise


def _proves_absence(error: OSError, path: str) -> bool:
    if error.errno in (errno.ENOENT, errno.ENOTDIR):
        return getattr(error, "winerror", None) not in _NETWORK_ERRORS
    parent, name = os.path.split(path)
    if error.errno not in _NAME_ERRORS or not name:
        return False
    # EINVAL has other meanings too. On Windows, it stands for most errors of a device.
    try:
        return name.casefold() not in map(str.casefold, os.listdir(native_path(parent or ".")))
    except OSError as other:
        return _proves_absence(other, parent)
