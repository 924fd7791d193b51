"""A reader of the records that a command prints, which a test can pause or break."""

import errno
import os
from types import SimpleNamespace

import pytest
from simulation.stopped_cluster import until

from minikafka.cli.terminal import record_writer


class Reader:
    """Stands in for the writer's thread, and for the program that reads the output."""

    def __init__(self):
        self.numbers, self.pending = [], []
        self.is_paused = False
        self.capacity, self.error, self.on_error = 1000, errno.ENOSPC, lambda: None

    async def read(self, write):
        self.pending = numbers = [int(line) for line in write.args[1].splitlines()]
        await until(lambda: not self.is_paused, 500)
        if len(self.numbers) + len(numbers) > self.capacity:
            self.on_error()
            raise OSError(self.error, os.strerror(self.error))
        write()

    def take(self, fd, data, on_written):
        on_written(len(data))
        self.numbers += map(int, bytes(data).splitlines())


@pytest.fixture
def reader(monkeypatch):
    with open(os.devnull, "wb") as device:
        monkeypatch.setattr(record_writer, "sys", SimpleNamespace(stdout=device))
        monkeypatch.setattr(record_writer, "wait_in_thread", (found := Reader()).read)
        monkeypatch.setattr(record_writer, "write_all", found.take)
        yield found
