"""A few seeded injections of `make injected-exceptions`, and proof that its rules notice a bug.

Each run has its own process, because it forks.
"""

import os
import subprocess
import sys

import pytest
from harness.brokers.broker import PROJECT

pytestmark = pytest.mark.skipif(not hasattr(os, "fork"), reason="the run forks")

AFTER_A_WRITE = "log/partition_log.py:append>LogSegments.batch_appended"
IGNORE_FAILED_CHANGES = """
from minikafka.server.log.segments.pending_operations import PendingOperations
PendingOperations.fail = lambda self, cause: cause
"""


def inject(*arguments: str, bug: str = "") -> tuple[int, str]:
    program = (
        f"{bug}\nimport runpy; runpy.run_module('long_runs.injected_exceptions', {{}}, '__main__')"
    )
    done = subprocess.run(
        [sys.executable, "-c", program, *arguments],
        env=os.environ | {"PYTHONPATH": str(PROJECT / "tests")},
        capture_output=True,
        text=True,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize(
    "seed", [pytest.param(0, id="three nodes"), pytest.param(1, id="one node")]
)
def test_exceptions_lose_nothing_and_hang_nothing(seed: int) -> None:
    status, output = inject(f"--seed={seed}", "--count=3", "--share=0.005")
    assert status == 0, output
    assert "3 injections" in output


@pytest.mark.slow
def test_background_work_continues_after_an_exception_between_its_rounds() -> None:
    sites = "broker_channels.py:_deliver>Batched|log_cleaner.py:_run(_later)?>(Scope|AgeClock)"
    status, output = inject("--seed=0", "--count=3", "--share=1", f"--only={sites}")
    assert status == 0, output
    assert "3 injections" in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "site"),
    [
        (166129, "coordinators/group/classic/rebalance.py:complete_join>CoordinatorTimer.cancel"),
        (166137, "coordinators/runtime/load_queue.py:_load_piece>Job.run"),
        (981830, "dispatch/handlers.py:register>_guarded"),
        (856396, "dispatch/coordinator_responses.py:add>PendingResponse.answer"),
        (22418, "log/directories/directory.py:add>LogSegments.report_damage_to"),
        (563914, "network/exchange.py:send_ready>Exchange.take_parts"),
        (
            880929,
            "coordinators/group/modern/member.py:is_classic>ConsumerMember.own_session_timeout_ms",
        ),
        (880892, "raft_runtime/peers.py:deliver>RequestFailed.__init__"),
        (880857, "dispatch/dispatcher.py:_await>_is_malformed_request"),
        (916314, "broker_services/share/led_partition.py:_find_start>LedSharePartition._guarded"),
    ],
)
def test_nobody_waits_for_work_that_an_exception_has_interrupted(seed: int, site: str) -> None:
    status, output = inject(f"--seed={seed}", f"--site={site}")
    assert status == 0, output
    assert "1 survived" in output


def test_log_that_continues_after_half_an_append_is_noticed() -> None:
    arguments = "--seed=1", f"--site={AFTER_A_WRITE}"
    status, output = inject(*arguments)
    assert status == 0, output
    status, output = inject(*arguments, bug=IGNORE_FAILED_CHANGES)
    assert status == 1
    assert "1 broken" in output
    assert f"SEED=1 SITE='{AFTER_A_WRITE}'" in output
