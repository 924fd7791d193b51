"""Dispatches `minikafka <command>` and converts the command's outcome to an exit status.

Only the selected command's package is imported. Its `arguments` module is imported first, so that
`--help` is fast. Its `command` module, which loads the SDK, is imported after the arguments have
been parsed (ADR 16).
"""

from __future__ import annotations

import os
import signal
import sys
from importlib import import_module
from typing import TYPE_CHECKING, Final, TextIO

from minikafka import __version__
from minikafka.cli.exits import FAILED, INTERRUPTED, OK, USAGE, IncompleteError, ToolError
from minikafka.cli.habits import connection_last, in_our_words
from minikafka.runtime.printable import printable

if TYPE_CHECKING:
    from argparse import ArgumentParser
    from collections.abc import Sequence

USAGE_TEXT: Final = """\
usage: minikafka <command> [arguments]

  broker    run a broker (the same as minikafka-broker)
  up        run a cluster of brokers on this machine
  console   show a cluster in the browser, as it moves
  produce   write records: lines, a format of your choice or JSON from stdin
  consume   read records, in a format of your choice or as JSON
  topics    list, describe, create, delete, alter; offsets, sizes, delete-records
  partitions  reassign replicas, watch and cancel their moves; elect leaders
  groups    list, describe, lag, delete; reset-offsets, export-offsets, delete-offsets
  transactions  list, describe; find and abort those that hang
  configs   list, describe, alter: of topics, brokers, groups, client metrics
  cluster   health, describe, quorum, features, log-dirs, api-versions; retire, voters
  doctor    find out what is wrong with a cluster or a node, and what to change
  acls      list, add, remove
  users     list, set, delete: the passwords for SCRAM
  quotas    describe, alter: of users, client ids and addresses
  monitoring  write a scrape configuration and alerts for Prometheus, a dashboard for Grafana
  storage   format data directories, say what is in them, make ids
  dump-log  print what is in log segments, indexes and snapshots
  bench     answer questions about Kafka by experiment: list, run, report, profile
  completion  let Tab complete these words in bash, zsh and fish
  version   print the version

`minikafka <command> --help` tells more.
"""

_TOOLS: Final = (
    "up",
    "console",
    "produce",
    "consume",
    "topics",
    "partitions",
    "groups",
    "transactions",
    "configs",
    "cluster",
    "doctor",
    "acls",
    "users",
    "quotas",
    "monitoring",
    "storage",
    "dump-log",
    "bench",
)


def main(words: Sequence[str] | None = None) -> int:
    """Run the command named in the arguments and return its exit status."""
    command, *rest = connection_last(sys.argv[1:] if words is None else words) or ["help"]
    match command:
        case "version" | "--version":
            sys.stdout.write(f"minikafka {__version__}\n")
            return OK
        case "help" | "--help" | "-h":
            sys.stdout.write(USAGE_TEXT)
            return OK
        case "broker":
            from minikafka.server.node.main import main as run_broker

            return run_broker(rest)
        case "completion":
            from minikafka.cli.completion import complete

            return complete(
                rest, USAGE_TEXT, lambda tool: _parser(tool) if tool in _TOOLS else None
            )
        case _ if command in _TOOLS:
            return _run_tool(command, rest)
        case _:
            sys.stderr.write(f"minikafka: unknown command {command!r}\n\n{USAGE_TEXT}")
            return USAGE


def _package(tool: str) -> str:
    return f"minikafka.cli.commands.{tool.replace('-', '_')}"


def _parser(tool: str) -> ArgumentParser:
    parser: ArgumentParser = import_module(f"{_package(tool)}.arguments").parser()
    return parser


def _run_tool(command: str, words: Sequence[str]) -> int:
    """Run a command, converting expected exceptions to a message on stderr and an exit status."""
    _speak_utf8(sys.stdout)
    _speak_utf8(sys.stderr)
    try:
        words = in_our_words(command, words)
        options = _parser(command).parse_args(words)
        code = int(import_module(f"{_package(command)}.command").run(options))
        sys.stdout.flush()
        return code
    except SystemExit as end:  # argparse has already printed a message.
        return end.code if isinstance(end.code, int) else USAGE
    except IncompleteError as error:
        return _complain(command, error.lines, FAILED)
    except ToolError as error:
        return _complain(command, [str(error)], error.exit_code)
    except BrokenPipeError:
        return _reader_has_gone()
    except KeyboardInterrupt:
        return INTERRUPTED
    except OSError as error:
        where = f"{error.filename}: " if error.filename else ""
        return _complain(command, [f"{where}{error.strerror or error}"], FAILED)


def _complain(command: str, lines: list[str], code: int) -> int:
    try:
        sys.stdout.flush()
    except BrokenPipeError:
        _reader_has_gone()
    for line in lines:
        sys.stderr.write(f"minikafka {command}: {printable(' '.join(line.split()))}\n")
    return code


def _reader_has_gone() -> int:
    """Handle a closed stdout pipe, as with `| head`, by silently returning the status for
    SIGPIPE.
    """
    # The interpreter flushes stdout again at exit, so discard the remaining output.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return 128 + signal.SIGPIPE


def _speak_utf8(stream: TextIO) -> None:
    """Make a text stream use UTF-8 regardless of the locale."""
    reconfigure = getattr(stream, "reconfigure", None)
    if reconfigure is not None:
        reconfigure(encoding="utf-8", errors="surrogateescape")


if __name__ == "__main__":
    sys.exit(main())
