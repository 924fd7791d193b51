"""Checks the table of hosts in docs/client/blocking.md.

Each host handles some requests and then shuts down gracefully. With the table's step, every record
must arrive. Without it, records must be lost, because the table should ask for nothing needless.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.error import URLError
from urllib.request import ProxyHandler, build_opener

import pytest
from harness.brokers.broker import free_port
from harness.documents import table_rows
from harness.waiting import TIMEOUT_S, wait_until
from jupyter_client.manager import start_new_kernel
from redis import Redis, RedisError
from rq import Queue

NUMBERS = range(12)
STEPS = {
    row[0]: row[1] for row in table_rows("client/blocking.md", "Losing no records at shutdown")
}

# The warnings of the hosts' own libraries are not ours to fix.
pytestmark = pytest.mark.filterwarnings("default")


@contextmanager
def running(command, **options):
    """Run a command for the duration of the block, and then stop it with SIGTERM."""
    with subprocess.Popen(command.split(), start_new_session=True, **options) as process:
        try:
            yield process
            process.terminate()
            process.wait(TIMEOUT_S)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@pytest.fixture(autouse=True)
def environment(kafka, tmp_path, monkeypatch):
    assert shutil.which("redis-server"), "Celery and RQ need redis-server on the PATH"
    port = free_port()
    kafka.create_topic("numbers")
    shutil.copy(Path(__file__).with_name("application.py"), tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("KAFKA_BOOTSTRAP", kafka.bootstrap)
    monkeypatch.setenv("REDIS_URL", f"redis://127.0.0.1:{port}")
    with running(f"redis-server --bind 127.0.0.1 --port {port} --loglevel warning"):
        with Redis("127.0.0.1", port) as redis:
            wait_until(redis.ping, tolerate=RedisError)
        yield


def web_server(command):
    port, opener = free_port(), build_opener(ProxyHandler({}))
    with running(command.format(port=port)):
        for number in NUMBERS:
            url = f"http://127.0.0.1:{port}/{number}{'?busy' if number == NUMBERS[-1] else ''}"
            request = partial(opener.open, url, timeout=TIMEOUT_S)
            wait_until(request, tolerate=URLError).close()


def gunicorn(options):
    web_server(f"gunicorn application:wsgi --bind 127.0.0.1:{{port}} --workers 2 {options}")


def uwsgi(options):
    web_server(
        "uwsgi --module application:wsgi --http-socket 127.0.0.1:{port} --master --processes 2 "
        f"--die-on-term --worker-reload-mercy 10 {options}"
    )


def uvicorn(options):
    web_server(f"uvicorn application:asgi --host 127.0.0.1 --port {{port}} {options}")


# A result contacts Redis when it is garbage collected, which would block a later test's thread.
CELERY_CLIENT = """
import celery, os
client = celery.Celery(broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
"""


def celery(options):
    client = f"""{CELERY_CLIENT}
for number in {NUMBERS}:
    client.send_task("task", [number]).get({TIMEOUT_S})
"""
    with running(f"celery --app application.celery worker --concurrency 2 {options}"):
        subprocess.run([sys.executable, "-c", client], check=True)


def rq(options):
    url = os.environ["REDIS_URL"]
    with Redis.from_url(url) as redis, running(f"rq worker --url {url} {options}"):
        for number in NUMBERS:
            job = Queue(connection=redis).enqueue("application.task", number)
            wait_until(job.get_status, lambda status: status == "finished")


def jupyter(ending):
    manager, client = start_new_kernel()
    try:
        for number in NUMBERS:
            cell = f"import application; application.task({number})"
            assert client.execute_interactive(cell, timeout=TIMEOUT_S)["content"]["status"] == "ok"
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=ending == "killed")


def frozen_function(_):
    """Imitate a platform that freezes the process between calls, and finally discards it."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with running("python application.py", **pipes) as process:
        for number in NUMBERS:
            process.send_signal(signal.SIGCONT)
            process.stdin.write(b"%d\n" % number)
            assert int(process.stdout.readline()) == number
            process.send_signal(signal.SIGSTOP)
        process.kill()


# The first variant of a host is the one that needs the table's step.
HOSTS = {
    "gunicorn": (gunicorn, ["", "--preload --threads 4", "-k gevent", "--max-requests 3"]),
    "uWSGI": (
        uwsgi,
        ["", "--lazy-apps", "--threads 4", "--max-requests 3 --min-worker-lifetime 0"],
    ),
    "uvicorn": (uvicorn, ["", "--workers 2"]),
    "Celery": (celery, ["--pool prefork", "--pool threads", "--pool gevent"]),
    "RQ": (rq, [""]),
    "Jupyter": (jupyter, ["killed", "shut down"]),
    "Frozen functions": (frozen_function, [""]),
}


def stored(kafka):
    return sorted(int(record.value) for record in kafka.records("numbers"))


@pytest.mark.parametrize(
    ("host", "variant"), [(host, variant) for host in STEPS for variant in HOSTS[host][1]]
)
def test_every_record_arrives(kafka, monkeypatch, host, variant):
    monkeypatch.setenv("TAKES_STEP", "yes")
    HOSTS[host][0](variant)
    assert stored(kafka) == list(NUMBERS)


@pytest.mark.parametrize("host", [host for host, step in STEPS.items() if step != "Nothing."])
def test_the_step_is_needed(kafka, monkeypatch, host):
    monkeypatch.setenv("TAKES_STEP", "")
    run, variants = HOSTS[host]
    run(variants[0])
    assert len(stored(kafka)) < len(NUMBERS)


each_method = pytest.mark.parametrize("method", ["post", "submit"])


@each_method
def test_a_lost_record_fails_only_its_own_task_in_a_forked_celery_worker(
    kafka, monkeypatch, method
):
    monkeypatch.setenv("TAKES_STEP", "yes")
    shutil.copy(Path(__file__).with_name("failing_tasks.py"), ".")
    client = f"""{CELERY_CLIENT}
for number in range(3):
    result = client.send_task("write", ["{method}", number, number == 1])
    print(repr(result.get({TIMEOUT_S}, propagate=False)))
"""
    with running("celery --app failing_tasks.celery worker --concurrency 1") as parent:
        output = subprocess.check_output([sys.executable, "-c", client], text=True)
    first_pid, failure, last_pid = output.splitlines()
    assert int(first_pid) == int(last_pid) != parent.pid
    assert re.match(r"RecordsLost\(.1 record.*MESSAGE_TOO_LARGE", failure)
    assert stored(kafka) == [0, 2]


@pytest.fixture
def concurrent_handlers(environment, monkeypatch):
    monkeypatch.setenv("TAKES_STEP", "yes")
    shutil.copy(Path(__file__).with_name("concurrent_handlers.py"), ".")


@each_method
@pytest.mark.parametrize("pool", ["threads", "gevent"])
def test_a_lost_record_spares_a_concurrent_celery_task(kafka, concurrent_handlers, pool, method):
    client = f"""{CELERY_CLIENT}
for result in [client.send_task("handle", [each]) for each in ("healthy", "{method}")]:
    print(result.get({TIMEOUT_S}))
"""
    with running(f"celery --app concurrent_handlers.celery worker --concurrency 2 --pool {pool}"):
        output = subprocess.check_output([sys.executable, "-c", client], text=True)
    assert (output.split(), stored(kafka)) == (["stored", "lost"], [1])


@each_method
@pytest.mark.parametrize("options", ["--preload --threads 2", "-k gevent"])
def test_a_lost_record_spares_a_concurrent_gunicorn_request(
    kafka, concurrent_handlers, options, method
):
    def request(path):
        url = f"http://127.0.0.1:{port}/{path}"
        with wait_until(
            partial(opener.open, url, timeout=TIMEOUT_S), tolerate=URLError
        ) as response:
            return response.read()

    port, opener = free_port(), build_opener(ProxyHandler({}))
    with (
        running(f"gunicorn concurrent_handlers:wsgi --bind 127.0.0.1:{port} {options}"),
        ThreadPoolExecutor(2) as pool,
    ):
        assert list(pool.map(request, ["healthy", method])) == [b"stored", b"lost"]
    assert stored(kafka) == [1]
