"""Graceful stops of the guide's share consumer, and of a blocking one."""

import subprocess
import sys

from harness.guides import blocks
from harness.sdk.blocking_clients import Stage

from minikafka_client import ResourceType
from minikafka_client.blocking import Admin, ShareConsumer

SLOW_AND_STOPPED = """
import builtins, signal, time

def print(*words, printed=[]):
    builtins.print(*words)
    printed.append(words)
    time.sleep(0.02)
    if len(printed) == 4:
        signal.raise_signal(signal.SIGTERM)
"""


def test_loop_of_the_guide_finishes_its_acquired_jobs_after_sigterm(shared_broker):
    stage = Stage(shared_broker.bootstrap)
    (program,) = (each.text for each in blocks("client/queues.md") if each.file_name == "adder.py")
    program = program.replace("localhost:9092", stage.bootstrap)
    program = program.replace("amounts", stage.topic).replace("adders", stage.topic)
    stage.fill(30)
    for acquired in range(7), range(7, 14):  # The first fetches acquire one, two and four jobs.
        done = subprocess.run(
            [sys.executable, "-c", SLOW_AND_STOPPED + program],
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        assert done.stdout.splitlines() == [f"adding {number}" for number in acquired]


def test_blocking_consumer_names_the_unread_jobs_unless_it_drains(shared_broker, caplog):
    def work(*, drain):
        # In this mode, even a loop's first fetch acquires the whole batch.
        options = {"group": stage.topic, "start": "earliest", "acquire_mode": "batch_optimized"}
        with ShareConsumer(stage.bootstrap, stage.topic, **options) as c:
            return [c.stop(drain=drain) or job.offset for job in c]

    stage = Stage(shared_broker.bootstrap)
    with Admin(stage.bootstrap) as admin:
        configs = {"share.delivery.count.limit": 2, "share.assignment.interval.ms": 0}
        admin.alter_configs(ResourceType.GROUP, stage.topic, configs)
    stage.fill(5)
    assert (work(drain=False), "unread" in caplog.text) == ([0], False)
    assert work(drain=False) == [1]
    assert f"{stage.topic}-0 at offsets 2 to 4 (delivery 2)" in caplog.text
    stage.fill(5)
    assert work(drain=True) == [5, 6, 7, 8, 9]
    assert caplog.text.count("unread records") == 1
