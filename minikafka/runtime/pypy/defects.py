"""Repairs a defect of PyPy's standard library, and reports the defects that remain."""

import logging
import sys
from typing import Any, Final

from minikafka.runtime.pypy import IS_PYPY

if IS_PYPY:
    from _cffi_ssl import _stdssl

_LOG = logging.getLogger("minikafka.broker")

_JIT_FIXED_IN: Final = (7, 3, 22)


def handle_defects() -> None:
    """Call this when a node starts. It does nothing on CPython."""
    if IS_PYPY:
        _repair_ssl()
        _report_defects()


def _repair_ssl() -> None:
    """Make the module `ssl` clear OpenSSL's queue of errors when it raises one, as CPython's does.

    The queue belongs to the thread. Without this repair, the error of one client's handshake fails
    the next incomplete read on any other connection.
    """
    describe = _stdssl.pyssl_error

    def describe_and_clear(*arguments: Any) -> OSError:
        error: OSError = describe(*arguments)
        _stdssl.lib.ERR_clear_error()
        return error

    _stdssl.pyssl_error = describe_and_clear


def _report_defects() -> None:
    version = ".".join(map(str, sys.implementation.version[:3]))
    _LOG.info("running on PyPy %s, so a warning about a blocked event loop names no code", version)
    if sys.implementation.version < _JIT_FIXED_IN:
        _LOG.warning(
            "the JIT compiler of PyPy %s has known bugs that can crash it or give wrong results; "
            "PyPy 7.3.22 has fixed them",
            version,
        )
