"""Argument parser for `minikafka scripts`."""

from __future__ import annotations

from argparse import ArgumentParser


def parser() -> ArgumentParser:
    found = ArgumentParser(
        "minikafka scripts",
        description="Write replacements for kafka-topics, kafka-console-consumer and Kafka's "
        "other common scripts into a directory, both with and without the .sh suffix. They use "
        "the current Python interpreter and need no Java. Files that this command did not write "
        "are never overwritten.",
    )
    found.add_argument(
        "directory", metavar="DIR", help="the output directory, which is created if necessary"
    )
    return found
