"""Tests tab completion in bash, zsh and fish."""

import os
import pty
import select
import subprocess
import sys
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT
from harness.waiting import TIMEOUT_S

SHELLS = {
    "bash --norc -i": 'eval "$(minikafka completion bash)"',
    "zsh -f -i": "autoload -U compinit; compinit -u -D; source <(minikafka completion zsh)",
    "fish --no-config -i": "minikafka completion fish | source",
}
TYPED = "minikafka -b host:1 parti\treas\t--thro\t5 --from-fi\tplan-of\t"
COMPLETED = "-b host:1 partitions reassign --throttle 5 --from-file plan-of-today.json"


@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_commands_actions_options_and_files(shell: str, tmp_path: Path) -> None:
    program = tmp_path / "minikafka"
    program.write_text(
        f'#!/bin/sh\n[ "$1" = completion ] && exec "{sys.executable}" -m minikafka "$@"\n'
        'echo "RAN $* END"\n'
    )
    program.chmod(0o755)
    (tmp_path / "plan-of-today.json").touch()
    environment = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "TERM": "dumb",
        "PYTHONPATH": str(PROJECT),
    }
    ours, theirs = pty.openpty()
    streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    command = ["setsid", "--ctty", *shell.split()]
    with subprocess.Popen(command, cwd=tmp_path, env=environment, **streams) as process:
        try:
            os.write(ours, f"{SHELLS[shell]}; minikafka ready\n".encode())
            shown_until(ours, b"RAN ready END")
            os.write(ours, f"{TYPED}\n".encode())
            assert f"RAN {COMPLETED} END" in shown_until(ours, b" END")
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


def shown_until(terminal: int, end: bytes) -> str:
    shown = b""
    while end not in shown:
        assert select.select([terminal], [], [], TIMEOUT_S)[0], shown
        shown += os.read(terminal, 4096)
    return shown.decode(errors="replace")
