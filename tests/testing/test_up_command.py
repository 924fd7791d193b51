"""`minikafka up -- COMMAND`: the command's arguments, variables, signals and exit status."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress

import pytest
from harness.waiting import wait_until

from minikafka.cli.main import main

UP = [sys.executable, "-P", "-m", "minikafka.cli.main", "up", "--brokers", "1"]
LAUNCHER = [sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1:])"]
COMMAND = """
import json, os, signal, sys
from urllib.request import ProxyHandler, build_opener

def say(value):
    os.write(1, json.dumps(value).encode() + b"\\n")

def ask():
    return json.load(build_opener(ProxyHandler({})).open(os.environ["MINIKAFKA_TEST_URL"]))

handled = {signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1}
signal.pthread_sigmask(signal.SIG_BLOCK, handled)
say({"pid": os.getpid(), "words": sys.argv[1:], "variables": dict(os.environ), **ask()})
while (number := signal.sigwait(handled)) != signal.SIGUSR1:
    ask()
    say(number)
say(input())
sys.exit(7)
"""

needs_posix = pytest.mark.skipif(sys.platform == "win32", reason="it uses process groups")


@contextmanager
def running(directory, *words, **variables):
    with subprocess.Popen(
        words,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=os.environ | {"TMPDIR": str(directory)} | variables,
        start_new_session=True,
        preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),  # nohup ignores it.
    ) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError, PermissionError):  # They have all ended.
                os.killpg(process.pid, signal.SIGKILL)


def said(process):
    return json.loads(process.stdout.readline())


def finish(process, pid):
    """Let the command read its input and exit, and check that nothing else was printed."""
    os.kill(pid, signal.SIGUSR1)
    process.stdin.write(b"tea\n")
    process.stdin.close()
    assert process.stdout.read() == b'"tea"\n'


@needs_posix
def test_the_command_gets_its_words_variables_streams_and_signals(tmp_path):
    words = ["-b", "x", "-t", "-5", "--", "", "--help", "{other}", "a b", "${port}${registry}"]
    other = dict.fromkeys(["MINIKAFKA_COMMAND_CONFIG", "MINIKAFKA_SCHEMA_REGISTRY"], "other")
    command = [sys.executable, "-c", COMMAND, *words, "{host}:{port}"]
    with running(tmp_path, *UP, "--", *command, KAFKA_BOOTSTRAP_SERVERS="other:1", **other) as up:
        seen = said(up)
        variables, bootstrap = seen["variables"], seen["bootstrap"]
        assert seen["words"] == [*words, bootstrap]
        assert not bootstrap.endswith(":9092")
        assert variables["KAFKA_BOOTSTRAP_SERVERS"] == bootstrap
        assert variables["MINIKAFKA_BOOTSTRAP_SERVER"] == bootstrap
        assert not other.keys() & variables.keys()

        for number in (signal.SIGQUIT, signal.SIGINT):
            os.killpg(up.pid, number)
            assert said(up) == number
        for number in (signal.SIGQUIT, signal.SIGINT):
            up.send_signal(number)  # If this were forwarded, the command would report it next.
        for number in (signal.SIGTERM, signal.SIGHUP):
            up.send_signal(number)
            assert said(up) == number
        finish(up, seen["pid"])
        assert up.wait() == 7
        assert list(tmp_path.iterdir()) == []


ON_TERMINAL = """
import fcntl, os, pty, subprocess, sys, termios

keyboard, terminal = pty.openpty()
fcntl.ioctl(terminal, termios.TIOCSCTTY, 0)
where, *words = sys.argv[1:]
pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
up = subprocess.Popen(words, process_group=0, **pipes)
if where == "foreground":
    os.tcsetpgrp(terminal, up.pid)
if up.stdout.readline():
    os.write(keyboard, b"\\x03") if where == "foreground" else os.killpg(up.pid, 2)
os.write(1, b"%d\\n" % up.wait())
"""
WAITS = "echo started; read line"


@needs_posix
@pytest.mark.parametrize(
    ("where", "script", "status"),
    [
        ("foreground", WAITS, -signal.SIGINT),
        ("background", WAITS, 130),
        pytest.param("foreground", f"trap 'exit 130' INT; {WAITS}", 130, marks=pytest.mark.slow),
        pytest.param("foreground", "kill -INT $$", 130, marks=pytest.mark.slow),
    ],
)
def test_up_dies_only_if_ctrl_c_has_killed_the_command(tmp_path, where, script, status):
    words = [sys.executable, "-c", ON_TERMINAL, where, *UP, "--", "sh", "-c", script]
    with running(tmp_path, *words) as terminal:
        assert said(terminal) == status
        assert list(tmp_path.iterdir()) == []


@needs_posix
def test_up_dies_of_ctrl_c_while_its_cluster_starts(tmp_path):
    program = (
        "import sys, time; from minikafka import commands, testing\n"
        "def start(_):\n"
        "    print('starting', flush=True)\n"
        # Python notices a signal that arrives just before a blocking call only after that call.
        "    while True: time.sleep(0.05)\n"
        "testing.Cluster.__enter__ = start; sys.exit(commands.minikafka())"
    )
    up = [sys.executable, "-c", program, "up", "--", "true"]
    with running(tmp_path, sys.executable, "-c", ON_TERMINAL, "foreground", *up) as terminal:
        assert said(terminal) == -signal.SIGINT


@needs_posix
def test_without_a_terminal_an_interrupt_gives_130(tmp_path):
    with running(tmp_path, *UP, "--", "sh", "-c", WAITS) as up:
        up.stdout.readline()
        os.killpg(up.pid, signal.SIGINT)
        assert up.wait() == 130


@needs_posix
def test_a_killed_up_leaves_the_command_but_no_cluster(tmp_path):
    with running(tmp_path, *UP, "--", sys.executable, "-c", COMMAND) as up:
        pid = said(up)["pid"]
        assert list(tmp_path.iterdir())
        up.kill()
        wait_until(lambda: not list(tmp_path.iterdir()), what="the removal of the cluster")
        finish(up, pid)


@needs_posix
def test_the_command_is_terminated_when_the_parent_exits(tmp_path):
    with running(tmp_path, *LAUNCHER, *UP, "--", sys.executable, "-c", COMMAND) as parent:
        pid = said(parent)["pid"]
        parent.kill()
        assert said(parent) == signal.SIGTERM
        finish(parent, pid)
        assert list(tmp_path.iterdir()) == []


@needs_posix
def test_a_cluster_behind_a_launcher_ends_with_its_pipe(tmp_path):
    with running(tmp_path, *LAUNCHER, *UP, "--faults", "--port", "0", "--exit-with-stdin") as up:
        assert said(up)["event"] == "ready"
        up.stdin.close()
        up.wait()
        assert list(tmp_path.iterdir()) == []


@needs_posix
@pytest.mark.parametrize(
    ("words", "status"),
    [
        (["--", "sh", "-c", "kill -9 $$"], 137),
        (["--", "no-such-program"], 127),
        pytest.param(["--", os.devnull], 126, marks=pytest.mark.slow),
        (["--override", "num.partitions=many", "--", "echo", "ran"], 2),
    ],
)
def test_exit_status(tmp_path, words, status):
    with running(tmp_path, *UP, *words) as up:
        assert (up.stdout.read(), up.wait()) == (b"", status)


@pytest.mark.skipif(sys.platform != "win32", reason="only Windows has batch files")
def test_a_batch_file_is_found_and_uses_the_cluster(tmp_path):
    topics = f'"{sys.executable}" -m minikafka topics'
    lines = ["@echo off", f"{topics} create from-batch", f"{topics} list", "echo %1", "exit 7"]
    (tmp_path / "job.cmd").write_text("\n".join(lines) + "\n")
    (temporary := tmp_path / "temporary").mkdir()
    variables = {"PATH": f"{tmp_path};{os.environ['PATH']}", "TMPDIR": str(temporary)}

    def up(*words):
        return subprocess.run(
            [*UP, "--", *words], env=os.environ | variables, stdout=subprocess.PIPE, check=False
        )

    done = up("job", "{host}")
    assert (done.returncode, done.stdout.split()[-2:]) == (7, [b"from-batch", b"127.0.0.1"])
    assert up("no-such-program").returncode == 127
    assert list(temporary.iterdir()) == []


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["echo"], "unrecognized arguments: echo"),
        (["go", "test", "-v"], "go test -v; to run a command, put -- before it"),
        (["npm", "test", "--", "--watch"], "npm test; to run a command, put -- before it"),
        (["--topic", "orders"], "--topic needs a test cluster"),
        (["--dev", "--listener", "A:plain"], "--listener needs a test cluster"),
        (["--topic", "a:b", "--", "echo"], "--topic: 'a:b' does not have the form NAME[:"),
        (["--listener", "A", "--faults"], "--listener: 'A' does not have the form NAME:KIND"),
        (["--listener", "A:other", "--", "echo"], "listener A must be one of plaintext"),
        (["--listener", "A:plain", "--user", "u", "--", "echo"], "--right need --security"),
        (["stray", "--", "echo"], "unrecognized arguments: stray"),
        (["--override", "--", "echo"], "expected one argument"),
        (["--"], "must be followed by a command"),
        (["--", ""], "must be followed by a command"),
        (["--exit-with-stdin", "--", "echo"], "cannot be combined with a command"),
        (["--data", "data", "--", "echo"], "a command cannot be combined with --data"),
    ],
)
def test_usage_errors(words, message, capfd):
    assert main(["up", *words]) == 2
    assert message in capfd.readouterr().err


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this handler")
@pytest.mark.parametrize(("words", "status"), [([], 0), (["--", "true"], 143)])
def test_a_container_that_is_stopped_before_its_command_has_run_fails(words, status):
    program = (
        "import os, signal, sys; os.getpid = lambda: 1\n"
        "from minikafka import commands\n"
        "def stop_at_import(event, arguments):\n"
        "    if event == 'import' and arguments[0] == 'minikafka.cli.main':\n"
        "        signal.raise_signal(signal.SIGTERM)\n"
        "sys.addaudithook(stop_at_import)\n"
        "commands.minikafka()"
    )
    assert subprocess.call([sys.executable, "-c", program, "up", *words], timeout=60) == status
