"""The fixture's reports, its errors, and the way in which it runs a service's process."""

import asyncio
import random
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress

import pytest
from harness.documents import load_examples, load_program
from testing.projects import Project, examples

from minikafka.runtime.clock import real_time_s
from minikafka.testing import WaitTimeout
from minikafka.testing.simulation import NotSimulated, simulate
from minikafka_client import ClientError, Producer


def run_service(main, *args, seed=0):
    async def scenario(sim):
        sim.start_service(main, *args)
        await asyncio.sleep(5)

    return simulate(scenario, seed=seed)


def test_the_documented_example_passes(kafka_simulation):
    load_examples("testing/services.md").test_every_order_is_billed(kafka_simulation)


def test_the_printed_command_repeats_a_failure_exactly(tmp_path):
    project = Project(tmp_path)
    project.directory = tmp_path / "below the root"
    project.directory.mkdir()
    source = examples()["test_billing.py"].replace("await producer.send", "producer.send")
    project.environment["PYTHONHASHSEED"] = "1"
    first = project.run(*project.pytest("-x", project.write("test_billing.py", source)), code=1)
    report = re.search(r"(?s)Timeline of seed.*?Repeat this run with: pytest ([^\n]*)", first)
    assert re.search(r"\d s  billing-1 is cut off from b\d for", report[0])
    project.environment["PYTHONHASHSEED"] = "2"
    again = project.run(*project.pytest(*shlex.split(report[1])), code=1)
    assert report[0] in again
    assert "1 failed in" in again


def test_the_seed_determines_randomness_and_the_sdks_stopwatch():
    seen, state = [], random.getstate()

    async def scenario(sim):
        seen.append((random.random(), real_time_s()))

    for seed in (1, 2, 1):
        simulate(scenario, seed=seed)
    assert seen[0] == seen[2] != seen[1]
    assert random.getstate() == state


def connect_socket(address):
    with socket.socket() as client:
        client.connect(address)


@pytest.mark.parametrize(
    ("feature", "call"),
    [
        ("threads", lambda _: threading.Thread().start()),
        ("subprocesses", lambda _: subprocess.run([sys.executable, "-V"])),
        ("subprocesses", lambda _: asyncio.create_subprocess_exec(sys.executable, "-V")),
        ("real sockets", connect_socket),
        ("real sockets", lambda address: asyncio.open_connection(*address)),
        ("real sockets", lambda address: Producer(f"127.0.0.1:{address[1]}").start()),
    ],
)
def test_what_is_not_simulated_fails_even_if_the_service_hides_the_error(feature, call):
    async def main(address):
        with suppress(Exception):
            await call(address)

    with socket.create_server(("127.0.0.1", 0)) as server:
        with pytest.raises(NotSimulated, match=f"{feature}.* cannot be used in the simulation"):
            run_service(main, server.getsockname())
        connect_socket(server.getsockname())


@pytest.mark.parametrize(("error", "starts"), [(KeyError("bug"), 1), (ClientError("down"), 5)])
def test_only_client_errors_restart_a_service_and_not_for_ever(error, starts):
    async def main():
        raise error

    with pytest.raises(type(error)) as raised:
        run_service(main)
    assert raised.value.__notes__[-1].count("main-1 starts") == starts


def test_a_service_that_keeps_exiting_fails():
    with pytest.raises(RuntimeError, match=r"keeps exiting with SystemExit\(1\)"):
        run_service(sys.exit, 1)


def test_the_manuals_services_shut_down_on_a_simulated_sigterm():
    real_handler_of, before = signal.getsignal, signal.getsignal(signal.SIGINT)

    async def cancelling(_):
        def cancel_all():
            for task in asyncio.all_tasks():
                task.cancel()

        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, cancel_all)
        await asyncio.Event().wait()

    async def scenario(sim):
        for topic in ("sales", "orders"):
            await sim.create_topic(topic)
        sim.start_service(load_program("client/services.md", "billing.py", sim.bootstrap).main)
        sim.start_service(load_program("client/consuming.md", "worker.py", sim.bootstrap).main)
        sim.start_service(cancelling, sim.bootstrap)
        await asyncio.sleep(1)
        assert real_handler_of(signal.SIGINT) is before
        await asyncio.gather(*(service.terminate() for service in sim._services))
        await asyncio.sleep(1)

    timeline = simulate(scenario, seed=0)
    for name in ("main-1", "main-2", "cancelling-3"):
        events = re.findall(rf"{name} (.*)", timeline)
        assert events == ["starts", "receives SIGTERM", "exits", "starts"]


def test_waits_end_with_a_reason():
    async def scenario(sim):
        await sim.create_topic("orders")
        async with Producer(sim.bootstrap) as producer:
            await producer.send("orders", b"1")
        with pytest.raises(WaitTimeout, match="'nobody' has not finished 1 of the 1 records"):
            await sim.wait_until_consumed("nobody", "orders", timeout="1s")
        with pytest.raises(ClientError, match="misspelt"):
            await sim.wait_until_consumed("nobody", "misspelt")
        await asyncio.Event().wait()

    with pytest.raises(WaitTimeout, match="has not finished after 5 virtual seconds"):
        simulate(scenario, seed=0, timeout="5s")


async def test_an_async_test_is_told_to_be_a_plain_function():
    with pytest.raises(RuntimeError, match="plain `def` test"):
        run_service(asyncio.sleep, 1)
