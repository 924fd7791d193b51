"""Runs the script once with one fault, and judges the node.

A node may refuse requests while a call fails, and it may exit. These rules hold in any case:

- After the fault, and again after a restart, each acknowledged record is there once.
- After the fault, the node works again or exits. It never hangs.
- If the node exits or reports a storage error, its log says why. An exit names the failed file.
- A failed hint does not stop the node, and a short transfer does not even make it warn.
- After the restart, the node logs no error, unless a kill has interrupted a compaction.
"""

import re
import shutil
import signal
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import NamedTuple

from harness.waiting import TIMEOUT_S

from long_runs.failing_calls.client import Client
from long_runs.failing_calls.faults import FOREVER_MS, Call, Fault, Mode
from long_runs.failing_calls.forking import ForkedNode
from long_runs.failing_calls.node import BrokenRule, Exit, Node
from long_runs.failing_calls.script import Script
from minikafka.protocol.errors import ErrorCode

BROKEN = "BROKEN"
_HINTS = ("fadvise", "fallocate", "madvise", "mincore", "setrlimit")
_EVICTION = ("recover", "fadvise")
"""This call is no hint. Without it, recovery could trust cached pages that the disk never got."""
_REFUSALS = {ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.UNKNOWN_SERVER_ERROR}
_AFTER_INTERRUPTED_SWAP = re.compile(r"/compacted-\d+/\d+\.index: rebuilding .* index is missing")
"""A start that completes a compaction's renames discards that segment's indexes."""


class Result(NamedTuple):
    """`outcome` is `held`, `warned`, `exited`, `unreached` or `BROKEN`."""

    outcome: str
    detail: str


def count_calls() -> dict[Call, int]:
    """Run the script without a fault, and return how often the node makes each call."""
    counts: dict[Call, int] = {}
    with _new_node() as (node, client):
        node.interposer.record()
        for step, run in Script(node, client).steps.items():
            run()
            recorded = node.interposer.take_recorded()
            counts |= {Call(step, *call): count for call, count in recorded.items()}
    return counts


def run_trial(fault: Fault) -> Result:
    try:
        with _new_node() as (node, client):
            _run_script(node, Script(node, client), fault)
            return _judge_log(node, client, fault)
    except BrokenRule as error:
        return Result(BROKEN, "; ".join([str(error), *error.__notes__]))


@contextmanager
def _new_node() -> Iterator[tuple[Node, Client]]:
    """Provide a node that has not started. Its directory is kept if the block fails."""
    directory = Path(mkdtemp(prefix="minikafka-failing-calls-")).resolve()
    with closing(Node(directory, ForkedNode, TIMEOUT_S)) as node, closing(Client(node)) as client:
        try:
            yield node, client
        except Exception as error:
            error.add_note(f"see {node.broker.output_file}")
            raise
    shutil.rmtree(directory)


def _run_script(node: Node, script: Script, fault: Fault) -> None:
    for step, run in script.steps.items():
        is_over = node.interposer.hit_count and (fault.duration_ms < FOREVER_MS or node.exits)
        if is_over and step in ("read", "recover", "stop"):  # The code below does the same.
            break
        if step == fault.step:
            node.interposer.inject(fault)
        run()
    node.interposer.turn_off()
    script.write_everywhere()
    script.check()
    node.end(fault.ending)
    script.start()
    script.check()
    script.write_everywhere()


def _judge_log(node: Node, client: Client, fault: Fault) -> Result:
    complaints = node.complaints()
    errors = [line for line in node.complaints(of_last_process=True) if " WARN" not in line]
    if fault.ending == "kill":
        errors = [line for line in errors if not _AFTER_INTERRUPTED_SWAP.search(line)]
    if errors:
        raise BrokenRule(f"after the restart, the node logs: {errors[0]}")
    if fault.mode is Mode.SHORT and complaints:
        raise BrokenRule(f"the node takes a short transfer for an error: {complaints[0]}")
    if client.seen_errors & _REFUSALS and not complaints:
        raise BrokenRule("the node refuses requests, and its log does not say why")
    for each in node.exits:
        _judge_exit(node, each, fault)
    if not node.interposer.hit_count:
        return Result("unreached", "")
    outcome = "exited" if node.exits else "warned" if complaints else "held"
    return Result(outcome, " ".join(complaints[:1]).replace(str(node.broker.log_dir), "data"))


def _judge_exit(node: Node, ended: Exit, fault: Fault) -> None:
    if (ended.status, fault.call) == (-signal.SIGABRT, "pthread_create") and not ended.had_started:
        return  # libuv aborts if it cannot start its threads, which it does at startup.
    if ended.status <= 0 or not ended.complaints:
        raise BrokenRule(f"the node exits with status {ended.status}, and does not say why")
    if fault.call in _HINTS and (fault.step, fault.call) != _EVICTION:
        raise BrokenRule(f"the node exits because a hint has failed: {ended.complaints[-1]}")
    is_on_file = fault.subject not in ("-", "socket")
    if is_on_file and not any(str(node.broker.log_dir) in line for line in ended.complaints):
        raise BrokenRule(f"the node exits without naming the file: {ended.complaints[-1]}")
