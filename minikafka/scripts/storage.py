"""`kafka-storage`. `minikafka storage` already has its options and its output."""

from __future__ import annotations

from collections.abc import Sequence

from minikafka.cli.commands.storage import arguments, command


def run(words: Sequence[str]) -> int:
    parser = arguments.parser()
    parser.prog = "kafka-storage"
    return command.run(parser.parse_args(words))
