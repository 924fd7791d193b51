"""Runs the `minikafka` command inside the test process, which is ten times faster than a
subprocess.
"""

import json
import os
import pty
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple, TextIO

from harness.brokers.broker import PROJECT
from minikafka.cli.main import main

PATIENT = ("-X", "default.api.timeout.ms=60000")
"""A long timeout, so that a slow broker on an overloaded machine does not count as down."""


class Done(NamedTuple):
    code: int
    out: str
    err: str


class Commands:
    """Runs commands against one cluster. `options` are added to every command except `produce`."""

    def __init__(self, bootstrap: str, options: tuple[str, ...] = PATIENT) -> None:
        self.bootstrap = bootstrap
        self.options = options

    def run(self, *words: object, stdin: bytes = b"", code: int | None = 0) -> Done:
        """Run a command without a terminal. Assert that it exits with `code`, unless None."""
        done = captured(lambda: main(self._words(words)), stdin)
        assert code in (None, done.code), (words, done)
        return done

    def json(self, *words: object, code: int | None = 0) -> Any:
        return json.loads(self.run(*words, "--json", code=code).out)

    def answering(self, answer: str, *words: object) -> Done:
        """Run a command on a terminal with `answer` typed in. `err` is the terminal's output."""
        ours, theirs = pty.openpty()
        os.write(ours, f"{answer}\n".encode())
        with os.fdopen(theirs) as source, os.fdopen(os.dup(theirs), "w") as err, _file() as out:
            with _streams(source, out, err):
                ended = main(self._words(words))
            err.write("\0")
            err.flush()
            shown = b""
            while not shown.endswith(b"\0"):
                shown += os.read(ours, 4096)
            printed = _content(out)
        os.close(ours)
        return Done(ended, printed, shown[:-1].decode())

    def in_a_process(self, *words: object) -> str:
        """Run a command in a subprocess and return its stdout. This works from any thread."""
        command = [sys.executable, "-m", "minikafka", *self._words(words)]
        return subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True, cwd=PROJECT)

    def _words(self, words: tuple[object, ...]) -> list[str]:
        options = () if words[0] == "produce" else self.options
        return [*map(str, words), "-b", self.bootstrap, *options]


def captured(run: Callable[[], int], stdin: bytes = b"") -> Done:
    """Call a program's main function with temporary files as its standard streams."""
    with _file(stdin) as source, _file() as out, _file() as err:
        with _streams(source, out, err):
            ended = run()
        return Done(ended, _content(out), _content(err))


@contextmanager
def _file(content: bytes = b"") -> Iterator[TextIO]:
    with tempfile.TemporaryFile("w+", encoding="utf-8", errors="surrogateescape") as file:
        os.pwrite(file.fileno(), content, 0)
        yield file


def _content(file: TextIO) -> str:
    file.flush()
    size = os.fstat(file.fileno()).st_size
    return os.pread(file.fileno(), size, 0).decode("utf-8", "surrogateescape")


@contextmanager
def _streams(*streams: TextIO) -> Iterator[None]:
    former = sys.stdin, sys.stdout, sys.stderr
    sys.stdin, sys.stdout, sys.stderr = streams
    try:
        yield
    finally:
        sys.stdin, sys.stdout, sys.stderr = former


def sent_twice(method: Any) -> Any:
    """Repeat a request that has succeeded, as a client does when the response is lost."""

    async def send(*arguments: Any, **options: Any) -> None:
        await method(*arguments, **options)
        await method(*arguments, **options)

    return send
