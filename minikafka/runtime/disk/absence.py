"""Tells a file that does not exist from one that cannot be examined.

`os.path.exists`, `os.access` and `pathlib` answer "no" after an I/O error. A caller that believes
that answer skips a file that holds records, or formats a directory that is in use.
"""

import errno
import os
from typing import Final

from minikafka.runtime.system import native_path

_NAME_ERRORS: Final = (errno.ENAMETOOLONG, errno.EINVAL, errno.EILSEQ, errno.EBADF)
"""The errors with which file systems reject a name. Wine answers EBADF for a device's name."""
_NETWORK_ERRORS: Final = (53, 67)
"""Windows' ERROR_BAD_NETPATH and ERROR_BAD_NET_NAME, which Python reports as ENOENT."""


def path_exists(path: str) -> bool:
    """Implement `Disk.exists`."""
    try:
        os.stat(native_path(path))
    except ValueError:  # The name contains a null character, or cannot be encoded.
        return False
    except OSError as error:
        # On Windows, `abspath` would replace a path that ends in `con.x` with the device's.
        if _proves_absence(error, os.path.normpath(path)):
            return False
        if isinstance(error, FileNotFoundError):  # Callers would tolerate an error of this type.
            raise OSError(errno.EIO, error.strerror, path) from error
        raise
    return True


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
