"""Entry points of the `minikafka` and `minikafka-broker` commands.

Most of the startup time is spent on imports. The imports are inside the functions so that Ctrl-C
during startup exits without a traceback.
"""

import os
import signal
import sys

INTERRUPTED = 130


def minikafka() -> int:
    """Run the `minikafka` command and return its exit status."""
    try:
        if os.getpid() == 1:
            _keep_early_sigterm()
        from minikafka.cli.main import main

        return main()
    except KeyboardInterrupt:
        return INTERRUPTED


def minikafka_broker() -> int:
    """Run the `minikafka-broker` command and return its exit status."""
    try:
        from minikafka.server.node.main import main

        return main()
    except KeyboardInterrupt:
        return INTERRUPTED


def _keep_early_sigterm() -> None:
    """Let a starting container stop. Process 1 loses signals that it does not handle or block."""
    if sys.platform == "linux":
        if sys.argv[1:2] == ["start-container"]:
            # Unlike a handler, a blocked signal survives the exec of the chosen program.
            signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        elif sys.argv[1:2] in (["console"], ["registry"]):
            signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
            signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})
