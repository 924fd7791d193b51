"""Replaces this process with the container's program, which thus receives its signals."""

import os
import sys
from collections.abc import Sequence
from typing import NoReturn

from minikafka.cli.commands.start_container.choice import choose
from minikafka.cli.exits import USAGE, UsageError
from minikafka.text.properties import format_properties
from minikafka.text.text_file import TextFileError
lazy from minikafka.runtime.disk.absence import path_exists
lazy from minikafka.runtime.memory_files import as_path
lazy from minikafka.server.node.container import LocalFiles
lazy from minikafka.server.settings.environment.translation import configures_broker


def start_container(words: Sequence[str]) -> NoReturn:
    """Start the program, or exit with status 2 if the variables allow none."""
    try:
        command, settings, warnings = choose(words, os.environ, _configures_broker, _exists)
    except (UsageError, TextFileError, OSError) as error:
        print(f"minikafka-start: {error}", file=sys.stderr)
        sys.exit(USAGE)
    for text in warnings:
        print(f"minikafka-start: warning: {text}", file=sys.stderr, flush=True)
    if not settings:
        os.execvp(command[0], command)
    # The settings contain passwords, which `ps` would show if they were arguments.
    with as_path(format_properties(settings).encode()) as path:
        os.set_inheritable(int(path.removeprefix("/dev/fd/")), True)
        os.execvp(command[0], [*command, f"--command-config={path}"])


def _exists(path: str) -> bool:
    return path_exists(path)  # Passing that function itself would import it for every command.


def _configures_broker() -> bool:
    return configures_broker(os.environ, LocalFiles())
