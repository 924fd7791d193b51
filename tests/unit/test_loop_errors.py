"""An exception that is left to an event loop fails the test that owns the loop."""

import os
import re
import subprocess
import sys

from harness.project_files import ROOT

PLANTED = """
import asyncio, gc, logging, pytest
from minikafka.runtime.event_loop import run_in_new_loop
from minikafka.sim.loop import simulation

KEPT = []

async def in_callback():
    asyncio.get_running_loop().call_soon(lambda: 1 / 0)
    await asyncio.sleep(0)

async def failed_future():
    KEPT.append(asyncio.get_running_loop().create_future())
    KEPT[-1].set_exception(ZeroDivisionError())

@pytest.fixture
async def failing_cleanup():
    yield
    await in_callback()

async def test_callback():
    await in_callback()

async def test_unretrieved_exception():
    await failed_future()
    KEPT.clear()
    gc.collect()

async def test_cleanup(failing_cleanup):
    pass

def test_uvloop_without_logging():
    logging.disable()
    run_in_new_loop(in_callback(), prefers_uvloop=True)

def test_simulation():
    with simulation() as loop:
        loop.run_until_complete(in_callback())

async def test_expected(expected_loop_errors):
    await in_callback()

async def test_own_handler():
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    await in_callback()

def test_closed_loops():
    asyncio.run(failed_future())
    with simulation() as loop:
        loop.run_until_complete(failed_future())
    KEPT.clear()
    gc.collect()

def test_loop_that_stays_open():
    KEPT.append(asyncio.new_event_loop())

def test_loop_of_another_test():
    KEPT[0].run_until_complete(in_callback())
    KEPT[0].close()
"""


def test_planted_exceptions_fail_their_own_tests(tmp_path, pytestconfig):
    assert pytestconfig.pluginmanager.has_plugin("harness.loop_errors")
    (tmp_path / "test_it.py").write_text(PLANTED)
    plugins = ("-pharness.loop_errors", "-ppytest_asyncio.plugin", "--asyncio-mode=auto")
    variables = {"PYTHONPATH": str(ROOT / "tests"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    output = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", *plugins],
        cwd=tmp_path,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    ).stdout
    assert sorted(re.findall(r"(?m)^(FAILED|ERROR) test_it.py::(\w+)", output)) == [
        ("ERROR", "test_cleanup"),
        ("FAILED", "test_callback"),
        ("FAILED", "test_simulation"),
        ("FAILED", "test_unretrieved_exception"),
        ("FAILED", "test_uvloop_without_logging"),
    ], output
    assert "4 failed, 6 passed" in output
    assert "ZeroDivisionError: division by zero" in output
