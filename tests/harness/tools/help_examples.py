"""Reads the examples that a command's `--help` prints."""

import shlex
from typing import NamedTuple

from harness.tools.commands import captured
from minikafka.cli.main import main


class Example(NamedTuple):
    """The arguments of `minikafka`, and what `echo` pipes into it."""

    words: list[str]
    stdin: bytes


def help_of(command: str) -> str:
    """Return the help of a command such as `topics create`."""
    done = captured(lambda: main([*command.split(), "--help"]))
    assert done.code == 0, done
    return done.out


def examples_in(text: str) -> list[Example]:
    """Return the examples of a help text, without any redirection of their output."""
    block = text.partition("\n\nexamples:\n")[2].partition("\n\n")[0]
    found = []
    for line in block.replace("\\\n", "").splitlines():
        match shlex.split(line.partition(" > ")[0], comments=True):
            case ["echo", record, "|", "minikafka", *words]:
                found.append(Example(words, f"{record}\n".encode()))
            case ["minikafka", *words]:
                found.append(Example(words, b""))
            case ["minikafka-broker", *words]:
                found.append(Example(["broker", *words], b""))
            case other:
                assert not other, f"this is not a command: {line}"
    return found
