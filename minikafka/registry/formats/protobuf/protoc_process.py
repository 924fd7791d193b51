"""Runs protoc in a child process, which executes this file as a script.

protoc cannot run in the registry's own process, because it writes directly to standard error, holds
the GIL, and aborts the process when an internal check fails. The child handles one request at a
time and exits when its standard input is closed. Each request and each response is one line of
JSON.

The closed input keeps the child from outliving a killed registry. One child serves all schemas,
because a process for each would spend nearly all its time starting.
"""

import atexit
import faulthandler
import json
import os
import subprocess
import sys
from _thread import allocate_lock
from collections.abc import Sequence
from contextlib import chdir, suppress
from functools import cache
from pathlib import Path
from typing import Final

from grpc_tools import protoc  # type: ignore[import-untyped]  # It has no stubs.

from minikafka.runtime.interpreter import python_command
from minikafka.runtime.system import SHIELDED_CHILD, confine_process

MAX_DURATION_S: Final = 30
MAX_MEMORY_BYTES: Final = 2**30
MESSAGES_FILE: Final = "messages.txt"


class ProtocProcess:
    """Manages the child process that runs protoc. It is thread-safe.

    The process is started on first use, and is restarted if it has died.
    """

    def __init__(self) -> None:
        self._child: subprocess.Popen[bytes] | None = None
        self._lock = allocate_lock()

    def run(self, directory: Path, arguments: Sequence[str]) -> int | None:
        """Run protoc in `directory`, and save its diagnostics there in the file `MESSAGES_FILE`.

        Return protoc's exit status, or None if it crashed or exceeded its time or memory limit.
        Raises `OSError` if the child process cannot be started.
        """
        with self._lock:
            if self._child is None or self._child.poll() is not None:
                self.close()
                self._child = _start()
            try:
                response = _exchange(self._child, json.dumps([str(directory), arguments]))
            except BaseException:
                # The next request must not receive the response to this one.
                self.close()
                raise
            if not response:
                self.close()
            return int(response) if response else None

    def close(self) -> None:
        child, self._child = self._child, None
        if child is not None:
            with suppress(OSError), child:
                child.kill()


@cache
def shared_process() -> ProtocProcess:
    """Return the `ProtocProcess` that all callers in this interpreter share.

    It is shared because starting the child process takes as long as compiling dozens of schemas.
    """
    process = ProtocProcess()
    atexit.register(process.close)
    return process


def _start() -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        python_command(__file__),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
        **SHIELDED_CHILD,
    )


def _exchange(child: subprocess.Popen[bytes], request: str) -> bytes:
    assert child.stdin is not None, "The child's input is a pipe."
    assert child.stdout is not None, "The child's output is a pipe."
    child.stdin.write(request.encode() + b"\n")
    child.stdin.flush()
    return child.stdout.readline()


def _serve() -> None:
    confine_process(MAX_MEMORY_BYTES)
    for line in sys.stdin.buffer:
        directory, arguments = json.loads(line)
        with chdir(directory), Path(MESSAGES_FILE).open("wb") as messages:
            os.dup2(messages.fileno(), 2)
            faulthandler.dump_traceback_later(MAX_DURATION_S, exit=True)
            status = protoc.main(["protoc", *arguments])
            faulthandler.cancel_dump_traceback_later()
        with Path(os.devnull).open("wb") as nowhere:
            os.dup2(nowhere.fileno(), 2)
        os.write(1, b"%d\n" % status)


if __name__ == "__main__":
    _serve()
