"""A stand-in for `systemctl` on machines without systemd: `python systemctl.py UNIT_FILE VERB`.

The verb is followed by names of units in the directory of UNIT_FILE, by instances of a template
there, or by patterns that match running units.

It starts the unit's command with the unit's user and open file limit, waits for READY=1 if the
unit's type is notify, and fails if the service does not stop in time. It does not implement
sandboxing, dependencies or automatic restarts.
"""

import os
import pwd
import resource
import select
import shlex
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

TIMEOUT_S = 90
POLL_S = 0.02


def read_unit(unit: Path) -> dict[str, str]:
    """Return the last value of each key in a unit file and its drop-in files."""
    name, at, instance = unit.stem.partition("@")
    unit = unit.with_stem(name + at)
    files = [unit, *sorted(unit.with_suffix(".service.d").glob("*.conf"))]
    lines = (line for file in files for line in file.read_text().splitlines())
    return dict(line.replace("%i", instance).split("=", 1) for line in lines if "=" in line)


def running_units(directory: Path, pattern: str = "*") -> list[Path]:
    return sorted(each.with_suffix(".service") for each in directory.glob(f"{pattern}.pid"))


def is_running(unit: Path) -> bool:
    pid_file = unit.with_suffix(".pid")
    return pid_file.exists() and not _has_exited(int(pid_file.read_text()))


def start(unit: Path) -> None:
    if is_running(unit):
        return
    values = read_unit(unit)
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    limit = min(int(values["LimitNOFILE"]), hard_limit)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    user = pwd.getpwnam(values["User"])
    as_user = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
    with (
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager,
        unit.with_suffix(".journal").open("ab") as journal,
    ):
        manager.bind(f"\0minikafka-test-{os.getpid()}")
        process = subprocess.Popen(
            shlex.split(values["ExecStart"]),
            stdin=subprocess.DEVNULL,
            stdout=journal,
            stderr=journal,
            cwd="/",
            env=os.environ | {"NOTIFY_SOCKET": f"@minikafka-test-{os.getpid()}"},
            umask=int(values["UMask"], 8),
            # keywords
            **({} if user.pw_uid == os.geteuid() else as_user),  # type: ignore[call-overload]
        )
        unit.with_suffix(".pid").write_text(str(process.pid))
        if values["Type"] != "notify":
            return
        for _ in _polls():
            readable = select.select([manager], [], [], 0)[0]
            if readable and b"READY=1" in manager.recv(4096).split():
                return
            if process.poll() is not None:
                break
        sys.exit(f"the service failed to start:\n{unit.with_suffix('.journal').read_text()}")


def stop(unit: Path, number: int = signal.SIGTERM) -> None:
    with suppress(FileNotFoundError, ProcessLookupError):
        pid = int(unit.with_suffix(".pid").read_text())
        unit.with_suffix(".pid").unlink()
        os.kill(pid, number)
        if not any(_has_exited(pid) for _ in _polls()):
            sys.exit("the service did not stop in time")


def _polls() -> Iterator[None]:
    """Yield repeatedly until the timeout. This standalone script cannot import `wait_until`."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        yield
        time.sleep(POLL_S)


def _has_exited(pid: int) -> bool:
    """Return whether a process is gone or a zombie. Not every Python has `os.pidfd_open`."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except FileNotFoundError, ProcessLookupError:
        return True
    # The files and sockets of a zombie stay open until its last thread has exited.
    return "State:\tZ" in status and "Threads:\t1\n" in status


if __name__ == "__main__":
    unit_file, verb = Path(sys.argv[1]), sys.argv[2]
    if verb == "is-active":
        sys.exit(0 if is_running(unit_file.with_stem(sys.argv[-1])) else 3)
    if sys.argv[2:-1] == ["show", "--value", "--property=MainPID"]:
        sys.stdout.write(unit_file.with_stem(sys.argv[-1]).with_suffix(".pid").read_text())
        sys.exit(0)
    if sys.argv[2:-1] == ["show", "--property=ExecStart"]:
        sys.stdout.write(f"ExecStart={read_unit(unit_file.with_stem(sys.argv[-1]))['ExecStart']}\n")
        sys.exit(0)
    assert verb in ("daemon-reload", "enable", "disable", "start", "stop", "restart"), verb
    if "--now" in sys.argv:
        verb = {"enable": "start", "disable": "stop"}[verb]
    for word in (each for each in sys.argv[3:] if not each.startswith("-")):
        for named in (
            running_units(unit_file.parent, word) if "*" in word else [unit_file.with_stem(word)]
        ):
            if verb in ("stop", "restart"):
                stop(named)
            if verb in ("start", "restart"):
                start(named)
