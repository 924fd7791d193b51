"""The entry point of `minikafka-broker`, which tunes the interpreter before importing `command`."""

import gc
import sys
from collections.abc import Sequence

from minikafka.runtime.early_sigterm import exit_on_sigterm


def main(args: Sequence[str] | None = None) -> int:
    """Run a node until it stops, and return the exit status."""
    # Startup creates little garbage, so the collector stays off until `process` enables it.
    gc.disable()
    exit_on_sigterm()  # There is nothing to shut down until `process` installs its handlers.
    from minikafka.server.node.command import run_command

    return run_command(sys.argv[1:] if args is None else args)
