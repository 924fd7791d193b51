"""Where a broker's process begins: it prepares the interpreter, then imports and runs `command`."""

import gc
import sys
from collections.abc import Sequence


def main(words: Sequence[str] | None = None) -> int:
    """Runs a broker until it is told to stop; returns the exit code."""
    # A start makes little garbage; `process` switches the collector on afterwards.
    gc.disable()
    from minikafka.server.node.command import run_command

    return run_command(sys.argv[1:] if words is None else words)
