"""Gives every property test new examples for a given time.

    PYTHONPATH=tests python -m long_runs.property_search [--minutes 10] [--jobs N] [PYTEST_ARG ...]

Each round runs all property tests with a new seed. The search continues after a failure, and ends
with the commands that repeat the failed rounds. Keep each fault as an explicit example.

`make test-all` always uses the same examples. For `make search`, `MINUTES` sets the time (default
10), `JOBS` the cores (default all) and `AREA` the subject.
"""

import argparse
import os
import secrets
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.examples import SEEDED_SUITES

ROOT = Path(__file__).parents[2]


def search(deadline_s: float, pytest_arguments: list[str]) -> dict[str, bool]:
    """Start rounds until the deadline. Return the command of each round, and whether it passed."""
    rounds = {}
    while time.monotonic() < deadline_s:
        seed = secrets.randbits(32)
        command = [sys.executable, "-m", "pytest", "-q", "-pno:anyio", "-pno:cacheprovider"]
        command += ["--timeout=1800", f"--hypothesis-seed={seed}", *pytest_arguments]
        done = subprocess.run(
            command,
            cwd=ROOT,
            env=os.environ | {"PYTHONHASHSEED": str(seed)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        output = done.stdout if done.returncode else done.stdout.splitlines()[-1]
        sys.stdout.write(f"seed {seed}: {output}\n")
        sys.stdout.flush()
        rounds[f"PYTHONHASHSEED={seed} {shlex.join(command)}"] = done.returncode == 0
        if done.returncode > 1:  # pytest could not run the tests, and would fail again.
            break
    return rounds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=10, help="start no round after this time")
    parser.add_argument("--jobs", type=int, default=0, help="the number of cores; 0 means all")
    options, pytest_arguments = parser.parse_known_args()
    pytest_arguments += ["-o", f"testpaths={' '.join(SEEDED_SUITES)}"]
    deadline_s = time.monotonic() + 60 * options.minutes
    job_count = options.jobs or os.cpu_count() or 1
    with ThreadPoolExecutor(job_count) as pool:
        jobs = [pool.submit(search, deadline_s, pytest_arguments) for _ in range(job_count)]
    rounds = {command: passed for job in jobs for command, passed in job.result().items()}
    failed = [command for command, passed in rounds.items() if not passed]
    times = os.times()
    cpu_minutes = (times.children_user + times.children_system) / 60
    summary = f"{len(failed)} of {len(rounds)} rounds failed in {cpu_minutes:.1f} CPU minutes."
    sys.stdout.writelines(f"{line}\n" for line in (summary, *failed))
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
