"""Entry points of the `minikafka` and `minikafka-broker` commands.

Most of the startup time is spent on imports. The imports are inside the functions so that Ctrl-C
during startup exits without a traceback.
"""

import sys

from minikafka.cli import SERVER_COMMANDS
from minikafka.runtime.early_signals import exit_on_stop_signal

INTERRUPTED = 130


def minikafka() -> int:
    """Run the `minikafka` command and return its exit status."""
    try:
        if len(sys.argv) > 1 and sys.argv[1] in SERVER_COMMANDS:
            # A stopped server has done its job, but `up -- COMMAND` has not run its command yet.
            exit_on_stop_signal(is_failure=sys.argv[1] == "up" and "--" in sys.argv)
        from minikafka.runtime.garbage import run_short_command  # noqa: PLC0415  # Ctrl-C may come during imports.

        # Collections take a quarter of these commands' start and exit.
        is_data_command = sys.argv[1:2] in (["consume"], ["produce"])
        return run_short_command(_run_cli) if is_data_command else _run_cli()
    except KeyboardInterrupt:
        return INTERRUPTED


def _run_cli() -> int:
    from minikafka.cli.main import main  # noqa: PLC0415  # Ctrl-C may come during imports.

    return main()


def minikafka_broker() -> int:
    """Run the `minikafka-broker` command and return its exit status."""
    try:
        from minikafka.server.node.main import main  # noqa: PLC0415  # Ctrl-C may come during imports.

        return main()
    except KeyboardInterrupt:
        return INTERRUPTED
