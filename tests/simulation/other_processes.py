"""Runs the simulation in a subprocess, where string hashes and object addresses differ."""

import os
import subprocess
import sys
from collections.abc import Sequence


def output_of_subprocess(arguments: Sequence[str]) -> str:
    """Return the output of `python -m minikafka.sim`, run with a different PYTHONHASHSEED."""
    command = [sys.executable, "-m", "minikafka.sim", *arguments]
    hash_seed = "2" if os.environ.get("PYTHONHASHSEED") == "1" else "1"
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    return subprocess.run(
        command, env=environment, capture_output=True, text=True, check=True
    ).stdout
