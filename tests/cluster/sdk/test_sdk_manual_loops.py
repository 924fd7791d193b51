"""Runs each loop of the manual as a process through a stop, a kill, a rebalance and an outage.

The loops are discovered in the pages. A new one needs a method in `manual_loop.py`.
"""

import ast
import json
import os
import re
import signal
import sqlite3
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack, closing, suppress

import pytest
from cluster.sdk.manual_loop import SESSION_TIMEOUT_MS, STEP_TIMEOUT_S, TOPIC, Process
from harness.brokers.broker import PROJECT, RunningBroker
from harness.documents import examples
from harness.guides import blocks, files
from harness.waiting import wait_until

from minikafka_client import ClientError, NewTopic
from minikafka_client.blocking import Admin, Consumer, Producer

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100",
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "1000",
    "group.share.min.heartbeat.interval.ms": "200",
    "group.share.heartbeat.interval.ms": "200",
    # Each fetch that times out on a busy machine can use up a delivery.
    "group.share.delivery.count.limit": "10",
}
PARTITIONS = 2
OUTAGE_MS = SESSION_TIMEOUT_MS + 2000
WITHOUT_GROUP = {"mirror"}
"""This loop reads everything again when it starts."""


def candidates():
    """Yield the page, name and syntax tree of each program or function of the client's pages."""
    docs = PROJECT / "docs"
    for page in sorted(docs.glob("client/*.md")):
        for block in blocks(page):
            if block.language == "python":
                name = block.file_name.removesuffix(".py")
                yield f"client/{page.name}", name, ast.parse(block.text)
    for page in (f"reference/api/{each.name}" for each in sorted(docs.glob("reference/api/*.md"))):
        for node in ast.parse(examples(page)).body:
            yield page, getattr(node, "name", "the top level"), node


def reads_in_a_loop(function):
    for node in ast.walk(function):
        is_for = isinstance(node, ast.For | ast.AsyncFor | ast.comprehension)
        if is_for and re.search(r"consumer$|\.(records|batches)\(", ast.unparse(node.iter)):
            return True
        is_loop = is_for or isinstance(node, ast.While)
        if is_loop and re.search(r"\.(poll|next_batch)\(", ast.unparse(node)):
            return True
    return False


def runs_a_service(code):
    return bool(re.search(r"(Service|(?<!\.)\brun)\(", ast.unparse(code)))


def can_resume(name, code):
    """Return whether another run has something to resume. A consumer that is passed in may have."""
    return name in WITHOUT_GROUP or re.search("group=|consumer: Consumer", ast.unparse(code))


def discover():
    """Return the page and the name of each loop that can be resumed."""
    return [
        (page, name)
        for page, name, code in candidates()
        if (reads_in_a_loop(code) or runs_a_service(code)) and can_resume(name, code)
    ]


class Loop:
    """The processes that run one loop, and what they have done."""

    def __init__(self, page, name, bootstrap, directory, stack):
        self.page, self.name = page, name
        self.running = {}
        self._bootstrap, self._directory, self._stack = bootstrap, directory / name, stack
        self._directory.mkdir()
        if name == "minutes":
            (self._directory / "readings.py").write_text(files(page)["readings.py"])

    def start(self, process, timeouts):
        arguments = [self.page, self.name, self._bootstrap, self._directory / process, timeouts]
        with self.file(process, "log").open("wb") as log:
            self.running[process] = child = subprocess.Popen(
                [sys.executable, "-um", Process.__module__, *arguments],
                env=os.environ | {"PYTHONPATH": str(PROJECT / "tests")},
                cwd=self._directory,
                stdout=log,
                stderr=log,
            )
        self._stack.enter_context(child)
        self._stack.callback(child.kill)

    def file(self, process, suffix):
        return self._directory / f"{process}.{suffix}"

    def has_exited(self, process, status):
        if self.running[process].poll() is None:
            return False
        assert self.running.pop(process).returncode == status, self.logs()
        return True

    def handled(self, process="*"):
        files = self._directory.glob(f"{process}.handled")
        return Counter(value for file in files for value in file.read_bytes().split())

    def results(self):
        """Return the values that have reached the loop's destination, and whether exactly once."""
        if self.name == "sink":
            with closing(sqlite3.connect(self._directory / "db", timeout=60)) as db:
                return Counter(value for (value,) in db.execute("SELECT value FROM events")), True
        if self.name == "audit":
            return Counter(self._committed("audited")), True
        if self.name == "minutes":
            parts = map(json.loads, self._committed("minutes"))
            return Counter(value.encode() for part in parts for value in part["sum"]), True
        return self.handled(), False

    def _committed(self, topic):
        options = {"start": "earliest", "until": "end", "isolation_level": "read_committed"}
        with Consumer(self._bootstrap, topic, **options) as consumer:
            return [record.value for record in consumer]

    def assert_alive(self):
        assert all(child.poll() is None for child in self.running.values()), self.logs()

    def logs(self):
        files = sorted(self._directory.glob("*.log"))
        return "".join(f"\n{self.name}, {file.stem}:\n{file.read_text()[-2000:]}" for file in files)


class Stage:
    """Takes all loops through each step together, so that they share the waiting time."""

    def __init__(self, loops, producer):
        self.loops, self.written = loops, set()
        self._producer = producer

    def start(self, process, timeouts="short"):
        for loop in self.loops:
            loop.start(process, timeouts)

    def order(self, process, order):
        for loop in self.loops:
            loop.file(process, "order").write_text(order)

    def write(self):
        for partition in range(PARTITIONS):
            value = b"%d" % len(self.written)
            self._producer.post(TOPIC, value, key=value, partition=partition)
            self.written.add(value)

    def wait(self, what, is_done, *, writing=True):
        waiting = list(self.loops)

        def step():
            # A backlog would only prolong the test on a busy machine.
            if writing and any(len(self.written) - len(loop.handled()) < 4 for loop in waiting):
                self.write()
            waiting[:] = [loop for loop in waiting if not is_done(loop)]
            return not waiting

        def describe():
            return what + "".join(loop.logs() for loop in waiting)

        wait_until(step, what=describe, interval_s=0.2, timeout_s=STEP_TIMEOUT_S)

    def wait_for_progress(self, process):
        before = {loop: loop.handled(process).total() for loop in self.loops}

        def has_progressed(loop):
            loop.assert_alive()
            return loop.handled(process).total() > before[loop]

        self.wait(f"progress of the {process} process", has_progressed)


def test_each_loop_of_the_manual_can_be_run():
    names = [name for _, name in discover()]
    assert sorted(names) == sorted(name for name in vars(Process) if not name.startswith("_"))


@pytest.mark.slow
@pytest.mark.own_broker
@pytest.mark.skipif(sys.platform == "win32", reason="needs signals")
def test_loops_lose_nothing_and_repeat_nothing_after_a_graceful_stop(tmp_path):
    with RunningBroker(tmp_path, SETTINGS) as broker, ExitStack() as stack:
        with Admin(broker.bootstrap) as admin:
            for topic in (TOPIC, "audited", "minutes", "invoices"):
                admin.create_topic(NewTopic(topic, PARTITIONS))
        loops = [Loop(*each, broker.bootstrap, tmp_path, stack) for each in discover()]
        producer = stack.enter_context(Producer(broker.bootstrap))
        stage = Stage(loops, producer)

        # With the default timeouts, a busy machine cannot cause a repetition.
        stage.start("stopped", timeouts="default")
        stage.wait_for_progress("stopped")
        stage.order("stopped", "stop")
        stage.wait("the graceful stop", lambda loop: loop.has_exited("stopped", 0))

        stage.start("killed")
        stage.wait_for_progress("killed")
        assert_nothing_repeated(loops)
        stage.order("killed", "kill")
        stage.wait("the kill", lambda loop: loop.has_exited("killed", -signal.SIGKILL))

        stage.start("first")
        stage.wait_for_progress("first")
        stage.start("second")
        stage.wait_for_progress("second")

        stage.order("first", "hold")
        stage.wait("records in hand", lambda loop: loop.file("first", "holding").exists())
        os.kill(broker.pid, signal.SIGSTOP)
        for loop in loops:
            loop.file("first", "holding").unlink()
        stage.write()
        with suppress(ClientError):
            producer.flush(OUTAGE_MS)
        os.kill(broker.pid, signal.SIGCONT)

        def is_complete(loop):
            loop.assert_alive()
            values, is_exact = loop.results()
            assert not is_exact or set(values.values()) <= {1}, f"{loop.name} has duplicates"
            return values.keys() == stage.written

        stage.wait("all records", is_complete, writing=False)
        assert_nothing_repeated(loops)


def assert_nothing_repeated(loops):
    repeating = []
    for loop in loops:
        counts = loop.handled()
        if loop.name not in WITHOUT_GROUP and any(counts[v] > 1 for v in loop.handled("stopped")):
            repeating.append(f"{loop.page}: {loop.name}")
    assert repeating == [], "records from before the graceful stop were handled again"
