"""The entry point of `minikafka-broker`, which tunes the interpreter before importing `command`."""

import gc
import os
import signal
import sys
from collections.abc import Sequence


def main(args: Sequence[str] | None = None) -> int:
    """Run a node until it stops, and return the exit status."""
    # Startup creates little garbage, so the collector stays off until `process` enables it.
    gc.disable()
    if sys.platform == "linux" and os.getpid() == 1:
        # A container's first process receives only the signals that it handles, and `process`
        # installs its handlers after the imports. Until then, there is nothing to shut down.
        signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})  # See `minikafka.commands`.
    from minikafka.server.node.command import run_command

    return run_command(sys.argv[1:] if args is None else args)
