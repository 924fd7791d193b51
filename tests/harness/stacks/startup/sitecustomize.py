"""Makes a Python process that a test has started write its stacks to a file when it gets SIGURG.

`harness.stacks.plugin` puts this directory on PYTHONPATH. Each process has its own file, which is
named after its pid, and holds a lock on that file for as long as it can answer.
"""

import faulthandler
import fcntl
import os
import sys
from signal import SIGURG

DIRECTORY = os.environ.get("TEST_STACKS_DIRECTORY")


def register() -> None:
    try:
        fd = os.open(f"{DIRECTORY}/{os.getpid()}", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        os.ftruncate(fd, 0)
        os.write(fd, b"%a\n" % " ".join(sys.orig_argv)[:200])
        faulthandler.register(SIGURG, fd, all_threads=True)
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:  # The process runs as another user or under limits, so it shows no stacks.
        return


if DIRECTORY and hasattr(sys, "orig_argv"):  # A system's Python may be older than 3.10.
    register()
    os.register_at_fork(after_in_child=register)
