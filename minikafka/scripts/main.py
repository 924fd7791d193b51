"""Imports the module of one script, runs it, and converts its outcome to an exit status."""

import errno
import sys
from collections.abc import Sequence
from contextlib import redirect_stderr, redirect_stdout
from importlib import import_module  # noqa: TID251  # Each script loads only its own code.
from io import TextIOWrapper

from minikafka.cli.commands.scripts.names import CLASS_OF_SCRIPT, SCRIPTS
from minikafka.cli.exits import FAILED, INTERRUPTED, OK, ToolError
from minikafka.runtime.printable import printable
from minikafka.runtime.streams import discard_stdout, finish_stdout, replace_closed_streams
from minikafka.runtime.system import is_broken_stdout
from minikafka.scripts.terminal import escaped_on_terminal


def main(words: Sequence[str]) -> int:
    """Run the script named by the first command-line argument, such as `kafka-topics`, and return
    its exit status. If the script raises an error, the status is 1 even for a usage error, as in
    Kafka.
    """
    replace_closed_streams()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="surrogateescape", newline="\n")
    with (
        redirect_stdout(escaped_on_terminal(sys.stdout)),
        redirect_stderr(escaped_on_terminal(sys.stderr)),
    ):
        return _run(words)


def _run(words: Sequence[str]) -> int:
    try:
        name, arguments = _script(words)
        module = name.removeprefix("kafka-").replace("-", "_")
        status = int(import_module(f"minikafka.scripts.{module}").run(arguments))
        sys.stdout.flush()
        return status
    except SystemExit as end:  # The parser has printed the help, the version or an error.
        # `--version >&-` is a way to check that a script is installed.
        if errors := [each for each in finish_stdout() if each.errno != errno.EBADF]:
            print(*errors, file=sys.stderr)
        return FAILED if end.code or errors else OK
    except KeyboardInterrupt:
        return INTERRUPTED
    except (ToolError, OSError) as error:
        if isinstance(error, OSError) and is_broken_stdout(error):
            # Java ignores a closed pipe, so `kafka-topics --list | grep -q X` passes with pipefail.
            discard_stdout()
            return OK
        for line in dict.fromkeys(map(str, [error, *finish_stdout()])):
            print(printable(line), file=sys.stderr)
        return FAILED


def _script(words: Sequence[str]) -> tuple[str, list[str]]:
    """Split the command line into the script's name and its arguments. For `kafka-run-class`,
    return the name of the script that corresponds to the given Java class.
    """
    name, *arguments = words or [""]
    if name not in SCRIPTS:
        raise ToolError(f"the first argument must be one of {', '.join(SCRIPTS)}")
    if name != "kafka-run-class":
        return name, arguments
    java_class, *arguments = arguments or ["kafka-run-class without a class"]
    for script, known in CLASS_OF_SCRIPT.items():
        if java_class.rpartition(".")[2] == known:
            return script, arguments
    raise ToolError(
        f"{java_class} is not supported, because minikafka has no Java. The supported classes "
        f"are {', '.join(CLASS_OF_SCRIPT.values())}."
    )
