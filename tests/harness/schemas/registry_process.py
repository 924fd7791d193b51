"""Runs `minikafka registry` as a process, and registers schemas while processes are killed."""

import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPException
from itertools import count
from pathlib import Path
from threading import Event
from typing import Any, Self

from harness.brokers.broker import PROJECT
from harness.schemas.registry_requests import HttpRegistry, record
from harness.waiting import wait_until
from minikafka.registry.core.errors import Code


class RunningRegistry(HttpRegistry):
    """A context manager for a registry process, whose output goes to the file `output`."""

    def __init__(self, bootstrap: str, output: Path, *words: object) -> None:
        super().__init__("")
        self.output = output
        self._words = ["registry", "-b", bootstrap, "--port", "0", *map(str, words)]

    def spawn(self) -> None:
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "minikafka", *self._words],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=PROJECT,
            )

    def wait_for(self, pattern: str) -> re.Match[str]:
        """Wait until the output matches `pattern`."""

        def search() -> re.Match[str] | None:
            has_exited = self.process.poll() is not None
            found = re.search(pattern, self.output.read_text())
            assert found or not has_exited, self.output.read_text()
            return found

        match = wait_until(search, what=self.output.read_text)
        assert match is not None
        return match

    def start(self) -> Self:
        self.spawn()
        try:
            self.url = self.wait_for(r"is at (\S+)\n")[1]
        except BaseException:
            self.kill()
            raise
        return self

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    __enter__ = start

    def __exit__(self, *_: object) -> None:
        self.kill()


@contextmanager
def registering(registries: Sequence[HttpRegistry]) -> Iterator[Callable[[], None]]:
    """Register new schemas through all registries during the block, and then verify them.

    Yield a function that waits until each registry has acknowledged some more schemas.
    """
    acknowledged: list[list[tuple[int, str, dict[str, Any]]]] = [[] for _ in registries]
    stopping, numbers = Event(), count()

    def write(registry: HttpRegistry, own: list[tuple[int, str, dict[str, Any]]]) -> None:
        while not stopping.is_set():
            number = next(numbers)
            subject, schema = f"shared-{number % 3}", record("R", f"f{number}")
            try:
                schema_id = registry.register(subject, schema)
            except OSError, HTTPException:
                stopping.wait(0.02)
            else:
                if schema_id != Code.STORE_TIMEOUT:
                    own.append((schema_id, subject, schema))

    def wait_for_progress() -> None:
        wanted = [len(own) + 5 for own in acknowledged]
        wait_until(lambda: all(len(own) >= n for own, n in zip(acknowledged, wanted, strict=True)))

    with ThreadPoolExecutor(len(registries)) as pool:
        writers = [pool.submit(write, *each) for each in zip(registries, acknowledged, strict=True)]
        try:
            wait_for_progress()
            yield wait_for_progress
            wait_for_progress()
        finally:
            stopping.set()
            for each in writers:
                each.result()
    for registry in registries:
        listed = registry.get("/schemas")
        stored = {each["id"]: (each["subject"], {"schema": each["schema"]}) for each in listed}
        assert len(stored) == len(listed)
        for own in acknowledged:
            assert [each for each in own if stored.get(each[0]) != each[1:]] == []
