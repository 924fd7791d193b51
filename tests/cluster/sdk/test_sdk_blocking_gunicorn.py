"""The guide's web application with a blocking producer, in gunicorn's workers."""

import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection

import pytest
from harness.guides import files
from harness.sdk.blocking_clients import Stage

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform == "win32", reason="needs fork and signals"),
]


@pytest.fixture
def stage(shared_broker):
    return Stage(shared_broker.bootstrap)


@contextmanager
def serving(stage, directory, options, old, new):
    """Run the application with `old` replaced by `new`, and yield a function that posts a visit.

    The server then stops gracefully, and its output is in the file `errors`.
    """

    def post(body):
        with closing(HTTPConnection(*listener.getsockname(), timeout=60)) as connection:
            connection.request("POST", "/visits", body)
            return connection.getresponse().status

    source = files("client/blocking.md")["shop.py"].replace("localhost:9092", stage.bootstrap)
    source = source.replace(old, new).replace('"visits"', repr(stage.topic))
    (directory / "shop.py").write_text(source)
    places = dict.fromkeys(("HOME", "XDG_RUNTIME_DIR"), str(directory))
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        (directory / "errors").open("w") as errors,
        subprocess.Popen(
            [
                sys.executable,
                *f"-m gunicorn -b fd://{listener.fileno()} {options} shop:app".split(),
            ],
            cwd=directory,
            env=os.environ | places,
            pass_fds=[listener.fileno()],
            stderr=errors,
        ) as server,
    ):
        try:
            yield post
            server.terminate()
            server.wait(60)
        finally:
            server.kill()


@pytest.mark.parametrize("workers", ["", "--preload --threads=4", "-kgevent", "--preload -kgevent"])
def test_gunicorn_loses_no_record(stage, tmp_path, workers):
    # With this linger time, only the exit of a worker delivers its records.
    lingering = ("max_block_ms=1000", "linger_ms=100_000")
    with (
        serving(stage, tmp_path, f"-w2 {workers}", *lingering) as post,
        ThreadPoolExecutor(8) as pool,
    ):
        assert set(pool.map(post, (b"%d" % number for number in range(200)))) == {202}
    numbers = sorted(int(record.value) for record in stage.records())
    assert numbers == list(range(200)), (tmp_path / "errors").read_text()


@pytest.mark.parametrize("workers", ["--preload", "--preload -kgevent"])
def test_a_lost_record_fails_only_its_own_request(stage, tmp_path, workers):
    flushing = ("    return", "    producer.flush()\n    return")
    with serving(stage, tmp_path, f"-w1 {workers}", *flushing) as post:
        statuses = [post(bytes(size)) for size in (1, 2 << 20, 1)]
    errors = (tmp_path / "errors").read_text()
    assert statuses == [202, 500, 202], errors
    assert "RecordsLost" in errors
