"""Run a node through a script once for each known fault, and then with random faults. The exit
status is 1 if a trial breaks a rule. This needs 64-bit Linux with glibc 2.33 or later, and `cc`.

A fault makes a system call fail or transfer too little. `make failing-calls` tries random calls,
occurrences and errors for `MINUTES` (default 20), and takes five minutes more. `SEED` fixes the
random choices, but the node's calls vary with timing, so a broken trial prints a `FAULT` that
repeats it.
"""

import argparse
import secrets
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from harness.brokers.broker import PROJECT

from long_runs.failing_calls import forking, interposer
from long_runs.failing_calls.faults import KNOWN, Fault, random_faults
from long_runs.failing_calls.trial import BROKEN, count_calls, run_trial


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=20, help="the time for random faults")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6))
    parser.add_argument("--only-random", action="store_true", help="skip the known faults")
    parser.add_argument("--fault", type=Fault.parse, action="append", help="try only this fault")
    parser.add_argument("--list", action="store_true", help="only count the script's calls")
    parser.add_argument("--checkout", type=Path, default=PROJECT, help="run this code's nodes")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The node must be killed too.
    with TemporaryDirectory() as directory:
        forking.prepare(interposer.build(Path(directory)), options.checkout)
        if options.list:
            for call, count in count_calls().items():
                _say(f"{count:5} {' '.join(call)}")
            return 0
        broken = _try("given", options.fault) if options.fault else _sweep(options)
    for fault in broken:
        _say(f"Repeat a broken trial with: make failing-calls FAULT='{fault}'")
    return 1 if broken else 0


def _sweep(options: argparse.Namespace) -> list[Fault]:
    counts = count_calls()
    _say(f"The script causes {len(counts)} kinds of calls. The seed is {options.seed}.")
    # Not every build of Python has the flag with which the node calls `preadv`.
    if unseen := {each.call for each in KNOWN} - {each.name for each in counts} - {"preadv"}:
        sys.exit(f"interposer.c sees no call of {', '.join(sorted(unseen))} in this Python.")
    broken = [] if options.only_random else _try("known", KNOWN)
    faults = _for_minutes(options.minutes, random_faults(counts, Random(options.seed)))
    return broken + _try("random", faults)


def _for_minutes(minutes: float, faults: Iterator[Fault]) -> Iterator[Fault]:
    deadline = time.monotonic() + 60 * minutes
    while time.monotonic() < deadline:
        yield next(faults)


def _try(kind: str, faults: Iterable[Fault]) -> list[Fault]:
    """Run a trial for each fault, and return the faults with which the node broke a rule."""
    outcomes: Counter[str] = Counter()
    broken = []
    for fault in faults:
        outcome, detail = run_trial(fault)
        _say(f"{outcome:9} {fault}  {detail}".rstrip())
        outcomes[outcome] += 1
        if outcome == BROKEN:
            broken.append(fault)
    summary = "".join(f", {count} {outcome}" for outcome, count in outcomes.most_common())
    _say(f"{outcomes.total()} trials of {kind} faults{summary}.")
    return broken


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
