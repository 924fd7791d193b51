"""Parses the command line without argparse, which would add 7 ms to every startup."""

from collections.abc import Sequence
from typing import Final

HELP: Final = """\
usage: minikafka-broker [server.properties] [options]

A Kafka broker (and controller). Takes Apache Kafka's server.properties as it is; without one it is
a cluster of its own on port 9092 with its data in ./data.

  --override KEY=VALUE   a setting over those of file and environment; may be repeated
  --cluster-id ID        the cluster that an empty data directory is formatted for
  --dev                  for trying things out: 127.0.0.1:9092, internal topics of one partition
                         and one replica, no rebalance delay, data in a temporary directory
  --port PORT            listen on this port instead of 9092; 0: a free one (without a file only);
                         the controller takes a free port besides
  --metrics-port PORT    serve /metrics, /livez and /readyz there, without a login; 0: a free one
  --banner               say on stdout where clients connect, also when it is no terminal
  --json                 say it as one line of JSON, when ready; the default with --dev or
                         --port 0 if stdout is no terminal
  --log-format FORMAT    of the log on stderr: text, or json with one object on each line
  --exit-with-parent     stop when the process that has started it ends; the default with temporary
                         data, unless started in the background or with --no-exit-with-parent
  --version, --help

Settings also come from the environment: KAFKA_LOG_RETENTION_MS=1000 is log.retention.ms=1000.
Ends with 0 after SIGTERM, SIGINT or SIGHUP, 1 when it cannot start or a disk fails, 2 on a wrong
setting; a second SIGTERM or SIGINT ends it at once with 128 + its number.
"""


class UsageError(ValueError):
    """Raised when the command-line arguments are invalid."""


class CommandLine:
    """The parsed options of `minikafka-broker`."""

    __slots__ = (
        "banner",
        "cluster_id",
        "dev",
        "exit_with_parent",
        "file",
        "help",
        "json",
        "overrides",
        "port",
        "version",
    )

    def __init__(self) -> None:
        self.file: str | None = None
        self.overrides: list[str] = []
        self.cluster_id: str | None = None
        self.port: str | None = None
        self.dev = False
        self.banner = False
        self.json = False
        self.exit_with_parent: bool | None = None
        self.version = False
        self.help = False


def parse_command_line(words: Sequence[str]) -> CommandLine:
    """Parse the arguments, accepting both `--option value` and `--option=value`.

    Raises `UsageError` if the arguments are invalid.
    """
    line = CommandLine()
    rest = list(reversed(words))
    while rest:
        word = rest.pop()
        option, equals, value = word.partition("=")
        if option in ("--dev", "--banner", "--json", "--version", "--help", "-h") and not equals:
            setattr(line, "help" if option == "-h" else option[2:], True)
        elif word in ("--exit-with-parent", "--no-exit-with-parent"):
            line.exit_with_parent = word == "--exit-with-parent"
        elif option in ("--override", "--cluster-id", "--log-format", "--port", "--metrics-port"):
            if not equals:
                if not rest:
                    raise UsageError(f"{option} wants a value")
                value = rest.pop()
            _take(line, option, value)
        elif word.startswith("-"):
            raise UsageError(f"unknown option {word}")
        elif line.file is not None:
            raise UsageError(f"one file at most, not both {line.file} and {word}")
        else:
            line.file = word
    if line.port is not None and line.file is not None:
        raise UsageError("--port does not go with a file: use --override listeners=…")
    return line


def _take(line: CommandLine, option: str, value: str) -> None:
    if option == "--override":
        line.overrides.append(value)
    elif option == "--log-format":
        line.overrides.append(f"minikafka.log.format={value}")
    elif option == "--cluster-id":
        line.cluster_id = value
    elif not value.isdecimal() or int(value) > 65535:
        raise UsageError(f"{option} wants a number up to 65535, not {value}")
    elif option == "--port":
        line.port = value
    else:
        line.overrides.append(f"minikafka.metrics.port={value}")
