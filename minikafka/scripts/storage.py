"""Implements `kafka-storage` by running `minikafka storage`, which has the same options and
output.
"""

from collections.abc import Sequence

from minikafka.cli.commands.storage import arguments, command


def run(words: Sequence[str]) -> int:
    return command.run(arguments.parser("kafka-storage").parse_args(words))
