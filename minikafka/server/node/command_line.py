"""Parses the command line without argparse, which would add 7 ms to every startup."""

from collections.abc import Sequence
from typing import Final

from minikafka.text.properties import printable_stray

HELP: Final = """\
usage: minikafka-broker [server.properties] [options]

Run a Kafka broker and controller. The file uses the same settings as Apache Kafka's. Without a
file, the broker runs as a single-node cluster on 127.0.0.1:9092 and stores its data in ./data.
For a cluster, give each node its own node.id, listeners and log.dirs, and give all nodes the same
controller.quorum.voters. See docs/getting-started/README.md#starting-three-brokers-by-hand.

examples:
  minikafka-broker --dev
  minikafka-broker server.properties --override num.partitions=3

options:
  --override KEY=VALUE   override a setting from the file or the environment; can be repeated
  --cluster-id ID        the cluster id with which to format an empty data directory
  --dev                  development mode: listen on 127.0.0.1:9092, use a temporary directory,
                         no rebalance delay, and one partition and replica per internal topic
  --port PORT            listen on PORT instead of 9092, or on a free port if 0; not allowed with
                         a file; the controller listens on an additional port
  --metrics-port PORT    serve /metrics, /livez and /readyz on PORT without authentication;
                         0 picks a free port
  --banner               print the startup banner even if stdout is not a terminal
  --json                 print the addresses as one line of JSON when ready; this is the default
                         with --dev or --port 0 if stdout is not a terminal
  --log-format FORMAT    the format of the log on stderr: text, or json (one object per line)
  --exit-with-parent     shut down when the parent process exits; this is the default with
                         temporary data, except in a background job or with --no-exit-with-parent
  --exit-with-stdin      shut down when stdin, a pipe to which nothing is written, is closed
  --write-config FILE    write the settings from all sources to a properties file, and exit
  --version, --help

Settings can also be environment variables: KAFKA_LOG_RETENTION_MS=1000 sets log.retention.ms=1000.
SIGTERM, SIGINT and SIGHUP start a graceful shutdown. If a SIGTERM or SIGINT arrives at least
0.2 seconds after the first signal, the process exits immediately.
Exit status: 0 after a graceful shutdown, 1 if the broker fails to start or a disk fails, 2 for an
invalid argument or setting, and 128 plus the signal number after such an immediate exit.
"""

_WITH_VALUE: Final = (
    "--override",
    "--cluster-id",
    "--log-format",
    "--port",
    "--metrics-port",
    "--write-config",
)


class UsageError(ValueError):
    """Raised when the command-line arguments are invalid."""


class CommandLine:
    """The parsed options of `minikafka-broker`."""

    __slots__ = (
        "banner",
        "cluster_id",
        "dev",
        "exit_with_parent",
        "exit_with_stdin",
        "file",
        "help",
        "json",
        "overrides",
        "port",
        "printable_file",
        "version",
        "write_config",
    )

    def __init__(self) -> None:
        self.file: str | None = None
        self.printable_file = ""
        self.overrides: list[str] = []
        self.cluster_id: str | None = None
        self.port: str | None = None
        self.write_config: str | None = None
        self.dev = False
        self.banner = False
        self.json = False
        self.exit_with_parent: bool | None = None
        self.exit_with_stdin = False
        self.version = False
        self.help = False


def parse_command_line(args: Sequence[str]) -> CommandLine:
    """Parse the arguments, accepting both `--option value` and `--option=value`.

    Raises `UsageError` if the arguments are invalid.
    """
    line = CommandLine()
    rest = list(reversed(args))
    while rest:
        arg = rest.pop()
        option, equals, value = arg.partition("=")
        if option in ("--dev", "--banner", "--json", "--version", "--help", "-h") and not equals:
            setattr(line, "help" if option == "-h" else option[2:], True)
        elif arg in ("--exit-with-parent", "--no-exit-with-parent"):
            line.exit_with_parent = arg == "--exit-with-parent"
        elif arg == "--exit-with-stdin":
            line.exit_with_stdin = True
        elif option in _WITH_VALUE:
            if not equals:
                if not rest:
                    raise UsageError(f"{option} requires a value")
                value = rest.pop()
            _take(line, option, value)
        elif arg.startswith("-"):
            # The value of a setting that is given as an option may be a secret.
            shown = printable_stray(option if "." in option else arg, line.overrides)
            raise UsageError(f"unknown option {shown}")
        elif line.file is not None:
            files = " and ".join(printable_stray(each, args) for each in (line.file, option))
            raise UsageError(f"expected at most one configuration file, but got {files}")
        else:
            line.file, line.printable_file = arg, printable_stray(arg, line.overrides[-1:])
    if line.port is not None and line.file is not None:
        raise UsageError(
            "--port cannot be used with a configuration file; use --override listeners=…"
        )
    return line


def _take(line: CommandLine, option: str, value: str) -> None:
    if option == "--override":
        line.overrides.append(value)
    elif option == "--log-format":
        line.overrides.append(f"minikafka.log.format={value}")
    elif option == "--cluster-id":
        line.cluster_id = value
    elif option == "--write-config":
        line.write_config = value
    elif not value.isdecimal() or int(value) > 65535:
        raise UsageError(f"{option} must be a number from 0 to 65535, not {value}")
    elif option == "--port":
        line.port = value
    else:
        line.overrides.append(f"minikafka.metrics.port={value}")
