"""Starts a broker, sends it random and malformed requests, and reports how it handled them.

    PYTHONPATH=tests python -m long_runs.robustness --frames 100000 --seed 1

The exit status is 1 if the broker crashed, sent an invalid response, closed the connection after a
well-formed request, served an unauthenticated client, leaked memory or descriptors, or logged more
than one line per bad request.

`make robustness` sends 100,000 malformed requests across all APIs, and 25,000 before and during
authentication.
"""

import argparse
import sys
import tempfile
import time
from pathlib import Path

from harness.brokers.broker import RunningBroker, Software, free_port

from long_runs.robustness.logins import SaslFuzzer, broker_with_sasl
from long_runs.robustness.trial import Trial

LOGIN_SHARE = 4
"""The number of requests to the plaintext listener for each request to the SASL listener."""


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def run(trial: Trial, frames: int) -> list[str]:
    """Run a trial, print its progress, and return the faults that it found."""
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
    say("Fuzzing the SASL listener, before and during authentication")
    with (
        tempfile.TemporaryDirectory() as directory,
        broker_with_sasl(Path(directory), sasl_port) as broker,
    ):
        fuzzer = SaslFuzzer(broker, arguments.seed, sasl_port)
        faults += run(Trial(broker, arguments.seed, fuzzer), arguments.frames // LOGIN_SHARE)
    for fault in faults:
        say(f"FAULT: {fault}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
