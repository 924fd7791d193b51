"""The rules of a producer's drill. `make drills` tries every incident."""

import json
import os
import shlex
import signal
import sys
import threading
from contextlib import ExitStack, closing, contextmanager
from functools import cache

import pytest
from harness.waiting import TIMEOUT_S, wait_until
from testing.drills import PRODUCER, PRODUCER_BUGS, drill_producer

from minikafka.cli.commands.drill.arguments import parser
from minikafka.cli.commands.drill.sending import SendCommand
from minikafka.cli.main import main
from minikafka.testing.clients import connect
from minikafka.testing.drill import supervisor
from minikafka.testing.drill.engine import optional_incidents, skip_case
from minikafka.testing.drill.incidents import INCIDENTS
from minikafka.testing.drill.plan import Plan
from minikafka.testing.drill.sender import Sender
from minikafka.testing.drill.verdicts import CannotJudgeError, NotAcceptedError
from minikafka_client import Admin

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="needs process groups")

RESULTS = ["--results-topic", "orders", "--field", "id"]
SEND = ["--send", "echo {n}"]
IDLE = ["sleep", "600"]


def test_a_producer_meets_calm_and_the_incidents_with_targets():
    plan = Plan(IDLE, send=bool, results=list, include="all")
    met = {
        name
        for name in INCIDENTS
        if (v := skip_case(plan, name, [])) is None or v.kind != "excluded"
    }
    assert met == {"calm", *(name for name, each in INCIDENTS.items() if each.targets)}
    assert met == {incident for incident, _, _ in PRODUCER_BUGS}
    assert optional_incidents(plan) == ("stop_in_dependency_down", "lost_reply")


@pytest.mark.parametrize("name", ["topic", "group", "record", "key", "dead_letter_topic"])
def test_send_excludes_the_arguments_of_an_input(name):
    with pytest.raises(ValueError, match=f"leave out: {name.replace('_', ' ')}"):
        Plan(IDLE, send=bool, results=list, **{name: str})


def test_a_consumer_still_needs_its_arguments():
    with pytest.raises(TypeError, match="needs group"):
        Plan(IDLE, "orders", record=str, results=list)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["orders", *SEND, "--", "true"], "leave out TOPIC"),
        ([*SEND, "orders", "--", "true"], "leave out TOPIC"),
        ([*SEND, "true"], "command after --"),
        (["orders", "-g", "billing", "--record", "{n}"], "command after --"),
        (["orders", "-g", "billing", "--record", "{n}", "true"], "put -- before it"),
        (["-g", "billing", "--record", "{n}", "--", "true"], "required: TOPIC"),
        (["orders", "-g", "billing", "--record", "${n}", "--", "true"], "must contain {n}"),
        ([*SEND, "--bogus", "1", "--", "true"], "unrecognized arguments: --bogus"),
        ([*SEND, "-g", "billing", "--", "true"], "leave out: group"),
        (["--send", "echo ${n}", "--", "true"], "--send must contain {n}"),
        (["orders", "--record", "{n}", "--", "true", "--send"], "required: -g/--group"),
    ],
)
def test_the_command_refuses_a_mixture(capsys, words, message):
    assert main(["drill", *RESULTS, *words]) == 2
    assert message in capsys.readouterr().err


def test_the_command_keeps_the_services_words():
    options = parser().parse_args([*RESULTS, "--send=a {n}", "--skip=retry", "--", "b", "--", "c"])
    assert (options.send, options.skip, options.command) == ("a {n}", ["retry"], ["b", "--", "c"])


def sent(send, count, limit_s=TIMEOUT_S):
    """Return whether each record is due, once `count` are accepted."""
    with closing(Sender(send, 0, limit_s, [].append)) as sender:
        sender.ask(count)
        wait_until(lambda: not sender.state()[1])
        return {each.number: each.is_due for each in sender.state()[0]}


def test_new_numbers_are_offered_until_enough_are_accepted():
    outcomes = [lambda: False, lambda: 1 / 0, lambda: True, sys.exit, lambda: True]
    assert sent(lambda n: outcomes[n](), 2) == {0: False, 1: False, 2: True, 3: False, 4: True}


@pytest.mark.parametrize("outcome", [None, 1, "503"])
def test_send_must_return_a_boolean(outcome):
    with pytest.raises(CannotJudgeError, match="must return True or False"):
        sent(lambda _: outcome, 1)


def test_a_function_that_hangs_is_abandoned_and_its_late_answer_is_ignored():
    released = threading.Event()

    def send(number):
        return released.wait() if number == 0 else not released.set()

    assert [*sent(send, 2, limit_s=0.5).values()][:1] == [False]


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_command_that_hangs_is_killed_with_its_children(tmp_path, is_cancelled):
    os.mkfifo(pipe := tmp_path / "pipe")
    script = f"exec > {pipe}; sleep 600 & echo {{n}}; wait"
    command = SendCommand(script, lambda text: (text, os.environ), 600 if is_cancelled else 3)

    def call():
        with pytest.raises(NotAcceptedError, match="did not end"):
            command(7)

    (thread := threading.Thread(target=call)).start()
    with pipe.open() as output:
        assert output.readline() == "7\n"
        if is_cancelled:
            command.cancel()
        assert output.read() == ""  # Every writer has ended.
    thread.join()


def test_a_service_on_another_cluster_gets_few_records(three, tmp_path):
    numbers = []
    options = {"command": IDLE, "send": lambda n: not numbers.append(n), "timeout": 3}
    verdict = drill_producer(three, tmp_path, "retry", "outbox", **options)
    assert (verdict.kind, "may have used another cluster" in verdict.reason) == ("error", True)
    assert 0 < len(numbers) <= 3


def test_results_from_another_cluster_are_no_pass(three, tmp_path):
    numbers = []
    options = {"command": IDLE, "send": lambda n: not numbers.append(n), "results": numbers.copy}
    verdict = drill_producer(three, tmp_path, "calm", "outbox", **options)
    assert (verdict.kind, "nothing connected" in verdict.reason) == ("error", True)


def test_a_client_that_has_only_read_is_no_survivor(three, tmp_path, monkeypatch):
    monkeypatch.setattr(supervisor, "_DISCONNECT_S", 5)
    with ExitStack() as clients:

        @cache
        def admin():
            """It connects only during the case, because earlier clients never count."""
            return clients.enter_context(connect(Admin, three.bootstrap, client_id="rdkafka"))

        def results():
            admin().describe_topic("orders")
            return [each.value for each in three.records("orders")]

        verdict = drill_producer(three, tmp_path, "calm", "shipper", results=results)
    assert verdict.verdict == "passed", verdict.reason


@pytest.mark.slow
def test_a_producer_that_survives_the_kill_stops_the_drill(three, tmp_path, monkeypatch):
    monkeypatch.setattr(supervisor, "_DISCONNECT_S", 1)
    escape = "import subprocess, sys; subprocess.run(sys.argv[1:], start_new_session=True)"
    command = [sys.executable, "-c", escape, "sh", "-c", 'echo $$ >> pid; exec "$@"', "-"]
    try:
        options = {"command": [*command, *PRODUCER, "outbox"]}
        verdict = drill_producer(three, tmp_path, "calm", "outbox", **options)
    finally:
        os.kill(int((tmp_path / "pid").read_text()), signal.SIGKILL)
    assert (verdict.kind, "still connected" in verdict.reason) == ("error", True)


@pytest.mark.slow
def test_one_call_that_never_returns_is_no_failure(three, tmp_path):
    released, hung = threading.Event(), []

    def send(number):
        if three.records("orders") and not hung:
            hung.append(number)
            released.wait()
        (tmp_path / f"{number}.row").touch()
        return True

    try:
        verdict = drill_producer(three, tmp_path, "calm", "outbox", send=send, timeout=10)
    finally:
        released.set()
    assert (verdict.verdict, len(hung)) == ("passed", 1), verdict.reason


@pytest.mark.slow
def test_results_are_not_read_during_the_users_outage(three, tmp_path):
    events = []

    @contextmanager
    def outage():
        events.append("begin")
        yield
        events.append("end")

    def results():
        events.append("read")
        return [each.value for each in three.records("orders")]

    options = {"outages": [outage], "results": results}
    verdict = drill_producer(three, tmp_path, "dependency_down", "outbox", **options)
    assert verdict.kind == "unreached"
    assert " ".join(events).count("begin end") == 2


@pytest.mark.slow
def test_the_command_finds_the_loss_of_a_job(capsys):
    words = ["--send", f"{shlex.join(PRODUCER)} job ignores_errors {{n}}", "--timeout", "10s"]
    assert main(["drill", *RESULTS, *words, "--only", "refused_write", "--json", "--", *IDLE]) == 1
    output = capsys.readouterr()
    (verdict,) = json.loads(output.out)
    assert (verdict["kind"], verdict["remedy"]) == ("lost", "docs/reference/drill.md#producers")
    assert "scale_out" not in output.err
