"""Provides the PostgreSQL server and the driver that the guides' programs need."""

import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import free_port

DRIVER = "psycopg[binary]==3.3.*"


def installed_driver(directory):
    """Install the driver outside the tests' environment, which needs it for nothing else."""
    install = [sys.executable, "-m", "pip", "install", "--quiet", "--target", directory, DRIVER]
    subprocess.run(install, check=True)
    return directory


class Server:
    """A server on loopback that trusts the user `postgres`."""

    def __init__(self, directory):
        program = max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
        if not (program := program or shutil.which("pg_ctl")):
            pytest.fail("the guides need PostgreSQL, as in `apt-get install postgresql`")
        user = "nobody" if os.geteuid() == 0 else None  # It refuses to run as root.
        if user:
            shutil.chown(directory, user)
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self._control = [program, "--silent", "--pgdata", "data"]
        self._run = partial(subprocess.run, check=True, user=user, cwd=directory)
        self._run([*self._control, "initdb", "-o", "--auth=trust --username=postgres --no-sync"])

    def start(self):
        options = f"-F -h 127.0.0.1 -p {self.port} -k ''"
        self._run([*self._control, "start", "--log", "log", "-o", options])

    def stop(self):
        """End the server as a crash would, without a checkpoint."""
        self._run([*self._control, "stop", "--mode", "immediate"])

    @contextmanager
    def down(self):
        self.stop()
        try:
            yield
        finally:
            self.start()


@contextmanager
def started_server(database):
    """Run a `Server` that has an empty database with this name."""
    with tempfile.TemporaryDirectory() as directory:
        server = Server(directory)
        server.start()
        try:
            where = ["-h", "127.0.0.1", "-p", str(server.port), "-U", "postgres"]
            subprocess.run(["createdb", *where, database], check=True)
            yield server
        finally:
            server.stop()


@contextmanager
def running_server(database):
    """Run a server that the caller never restarts, and yield its address."""
    with started_server(database) as server:
        yield server.address
