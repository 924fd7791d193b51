"""Sends bad requests to a broker of its own and says what became of them.

    PYTHONPATH=tests python -m long_runs.robustness --frames 100000 --seed 1

Exit code 1 with a reason when the broker crashed, answered nonsense, closed a well-formed request,
served anything before a login, leaked memory or descriptors, or logged more than one line for a bad
request.
"""

import argparse
import sys
import tempfile
import time
from pathlib import Path

from harness.broker import RunningBroker, Software, free_port

from long_runs.robustness.logins import LoginStorm, broker_with_sasl
from long_runs.robustness.trial import Trial

LOGIN_SHARE = 4
"""For so many requests to a plain listener, one is sent to a listener with SASL."""


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def run(trial: Trial, frames: int) -> list[str]:
    """The faults."""
    started = time.perf_counter()
    for done in trial.steps(frames):
        say(f"{done:>9} requests {time.perf_counter() - started:6.1f} s  {trial.usage()}")
    say(trial.report())
    return trial.faults()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m long_runs.robustness", description=__doc__)
    parser.add_argument("--frames", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    arguments = parser.parse_args()
    say(f"seed {arguments.seed}")
    faults, sasl_port = [], free_port()
    with (
        tempfile.TemporaryDirectory() as directory,
        RunningBroker(Path(directory), software=Software.MINIKAFKA) as broker,
    ):
        faults += run(Trial(broker, arguments.seed), arguments.frames)
    say("before and during logins")
    with (
        tempfile.TemporaryDirectory() as directory,
        broker_with_sasl(Path(directory), sasl_port) as broker,
    ):
        storm = LoginStorm(broker, arguments.seed, sasl_port)
        faults += run(Trial(broker, arguments.seed, storm), arguments.frames // LOGIN_SHARE)
    for fault in faults:
        say(f"FAULT: {fault}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
