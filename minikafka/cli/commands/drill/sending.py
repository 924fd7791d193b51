"""Runs the shell command of `--send`."""

from collections.abc import Callable, Mapping
from tempfile import TemporaryFile
from threading import Lock
from typing import Final

from minikafka.runtime.children.process_group import ProcessGroup
from minikafka.testing.drill.output import last_lines
from minikafka.testing.drill.verdicts import NotAcceptedError
from minikafka.testing.placeholders import fill
from minikafka.testing.timing import poll
from minikafka.text.durations import Duration, seconds

NUMBER: Final = "n"
"""The placeholder for a record's number."""


class SendCommand:
    """A plan's `send`. `prepare` returns a command's final text, and its environment.

    No process outlives its call, because it could send a record later, or disturb the next case.
    """

    def __init__(
        self,
        template: str,
        prepare: Callable[[str], tuple[str, Mapping[str, str]]],
        timeout: Duration,
    ) -> None:
        self._template, self._prepare, self._limit_s = template, prepare, seconds(timeout)
        self._running, self._is_cancelled = Lock(), False

    def __call__(self, number: int) -> bool:
        text, env = self._prepare(fill(self._template, {NUMBER: number}))
        with self._running, TemporaryFile() as output:
            group = ProcessGroup(["/bin/sh", "-c", text], env=env, stdout=output, stderr=output)
            poll(lambda: group.status() is not None or self._is_cancelled, self._limit_s)
            status = group.status()
            group.kill()
            poll(lambda: group.status() is not None, self._limit_s)
            if status is None:
                raise NotAcceptedError("--send did not end within the timeout")
            if status:
                ending = " ".join(" ".join(last_lines(output)).split())[-160:]
                raise NotAcceptedError(f"--send exited with status {status}: {ending}".strip(": "))
        return True

    def cancel(self) -> None:
        """Kill the command that another thread is running, if any."""
        self._is_cancelled = True
        with self._running:
            self._is_cancelled = False
