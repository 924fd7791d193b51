"""Provides the PostgreSQL server and the driver that the guide's database sink needs."""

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

DRIVER = "psycopg[binary]==3.2.*"


def installed_driver(directory):
    """Install the driver outside the tests' environment, which needs it for nothing else."""
    install = [sys.executable, "-m", "pip", "install", "--quiet", "--target", directory, DRIVER]
    subprocess.run(install, check=True)
    return directory


@contextmanager
def running_server(database):
    """Run a server on loopback that trusts the user `postgres`, and yield its address."""
    program = max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
    if not (program := program or shutil.which("pg_ctl")):
        pytest.fail("the drill's guide needs PostgreSQL, as in `apt-get install postgresql`")
    user, port = "nobody" if os.geteuid() == 0 else None, free_port()  # It refuses to run as root.
    with tempfile.TemporaryDirectory() as directory:
        if user:
            shutil.chown(directory, user)
        run = partial(subprocess.run, check=True, user=user, cwd=directory)
        control = [program, "--silent", "--pgdata", "data"]
        run([*control, "initdb", "-o", "--auth=trust --username=postgres --no-sync"])
        run([*control, "start", "--log", "log", "-o", f"-F -h 127.0.0.1 -p {port} -k ''"])
        try:
            run(["createdb", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", database])
            yield f"127.0.0.1:{port}"
        finally:
            run([*control, "stop", "--mode", "immediate"])
