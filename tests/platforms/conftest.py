"""Fixtures for the tests that also run on Windows and macOS."""

import ctypes
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from subprocess import PIPE, Popen
from typing import Any

import pytest
from platforms.programs import MINIKAFKA, Start


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Start `minikafka` with a console of its own, and with `tmp_path` for temporary files."""
    options: dict[str, Any] = {"stdin": PIPE, "stdout": PIPE, "stderr": PIPE}
    if sys.platform == "win32":
        options["creationflags"] = subprocess.CREATE_NO_WINDOW
        # A CI runner may ignore Ctrl-C, and children would inherit that.
        ctypes.WinDLL("kernel32").SetConsoleCtrlHandler(None, False)
    with ExitStack() as running:

        def started(*words: str) -> Popen[bytes]:
            environment = os.environ | {"TMPDIR": str(tmp_path)}
            process = running.enter_context(Popen([*MINIKAFKA, *words], env=environment, **options))
            running.callback(process.kill)
            return process

        yield started
