"""Argument parser for `minikafka scripts`."""

from argparse import ArgumentParser
from typing import Final

from minikafka.cli.terminal.help_pages import with_help

_HELP: Final = """\
Write replacements for kafka-topics, kafka-console-consumer and Kafka's other
common scripts into a directory, both with and without the .sh suffix. They use
the current Python interpreter and need no Java. Files that this command did
not write are never overwritten.

examples:
  minikafka scripts bin
"""


def parser() -> ArgumentParser:
    found = ArgumentParser("minikafka scripts")
    found.add_argument(
        "directory", metavar="DIR", help="the output directory, which is created if necessary"
    )
    found.add_argument(
        "--no-config",
        action="store_true",
        help="write no sample settings. Otherwise, if DIR is ./bin, or another bin without other "
        "programs, the missing ones are written to the directory config beside it.",
    )
    return with_help(found, _HELP)
