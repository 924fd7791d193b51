"""Cuts the power of nodes on ext4, XFS and btrfs, and checks that they keep their promises.

    PYTHONPATH=tests python -m long_runs.power_cuts --minutes 20

No setting tells the nodes to flush, so the run tests the default. Each cycle has its own
seed, and starts one node or three on new disks. After each cut, the nodes must start unaided, have
every acknowledged record, offset and transaction, and give the doctor no finding. They must
reuse no offset. The disks are loop devices in memory that lose a random part of their write cache.

The run needs Linux, root, `/dev/fuse` and `apt-get install xfsprogs btrfs-progs`. It exits with
status 1 if a promise was broken, and with 2 if the machine lacks something. Ctrl-C ends it early.

For `make power-cuts`, `MINUTES` sets the time (default 20). `SEED=N CYCLES=1` repeats the choices
of one cycle, but not its timing, so a failed cycle keeps its files in `build/power-cuts`.
"""

import argparse
import itertools
import secrets
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from harness.brokers.broker import PROJECT

from long_runs.power_cuts.cycle import Cycle, layout_of
from long_runs.power_cuts.disks import CommandFailed, missing_requirements
from long_runs.power_cuts.drives import Drives, served_drives
from long_runs.power_cuts.rack import DRIVE_COUNT

RESULTS = PROJECT / "build/power-cuts"
_ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


class Run:
    """Runs cycles, and counts their results."""

    def __init__(self, checkout: Path, settings: dict[str, str], minutes: float) -> None:
        self.failed_seeds: list[int] = []
        self._checkout = checkout
        self._settings = settings
        self._deadline = time.monotonic() + minutes * 60
        self._by_layout: Counter[str] = Counter()
        self._by_moment: Counter[str] = Counter()
        self._record_count = self._transaction_count = 0

    @property
    def is_over(self) -> bool:
        return time.monotonic() > self._deadline

    def run_cycle(self, seed: int, drives: Drives) -> None:
        layout = layout_of(seed)
        say(f"{time.strftime('%X')} seed {seed}: {layout}")
        directory = Path(tempfile.mkdtemp(prefix=f"{seed}-", dir=RESULTS))
        cycle = Cycle(seed, directory, drives, self._checkout, self._settings)
        faults = []
        try:
            faults = cycle.run(self._deadline)
        finally:
            if not faults:
                shutil.rmtree(directory)
        if faults:
            self.failed_seeds.append(seed)
            cuts = ", ".join(f"{number}: {each}" for number, each in enumerate(cycle.cuts, 1))
            say("\n  ".join([f"FAILED: seed {seed}, after the cuts {cuts}", *faults]))
            say(f"  The nodes' output, and their files after each cut, are in {directory}.")
            say(f"  Repeat the cycle with: make power-cuts SEED={seed} CYCLES=1")
        else:
            self._by_layout[layout.kind] += len(cycle.cuts)
            self._by_moment.update(cycle.cuts)
            self._record_count += sum(map(len, cycle.ledger.records.values()))
            self._transaction_count += len(cycle.ledger.committed)

    def summarize(self) -> None:
        if not self._by_moment:
            say("No cycle has passed.")
            return
        for title, counts in (("file system", self._by_layout), ("moment", self._by_moment)):
            say(f"\nCuts that passed, by {title}:")
            for name, count in sorted(counts.items()):
                say(f"{count:6}  {name}")
        say(
            f"\n{self._by_moment.total()} cuts passed, with {self._record_count} records and "
            f"{self._transaction_count} committed transactions. "
            f"Failed seeds: {', '.join(map(str, self.failed_seeds)) or 'none'}."
        )


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "python -m long_runs.power_cuts",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--minutes", type=float, default=20, help="how long to run (default: 20)")
    add("--seed", type=int, default=secrets.randbelow(10**6), help="the seed of the first cycle")
    add("--cycles", type=int, help="stop after this many cycles")
    add("--checkout", type=Path, default=PROJECT, help="test this tree's nodes")
    add("--set", action="append", default=[], metavar="KEY=VALUE", help="add a broker setting")
    options = parser.parse_args()
    if not all("=" in each for each in options.set):
        parser.error("--set needs KEY=VALUE")
    return options


def _interrupt_once(*_: object) -> None:
    """Raise KeyboardInterrupt, and keep further signals from interrupting the cleanup."""
    for number in _ENDING_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def main() -> int:
    options = _parse_options()
    if missing := missing_requirements():
        say("\n  ".join(["This run needs:", *missing]))
        return 2
    settings = dict(each.split("=", 1) for each in options.set)
    RESULTS.mkdir(parents=True, exist_ok=True)
    for number in _ENDING_SIGNALS:
        signal.signal(number, _interrupt_once)
    run = Run(options.checkout.resolve(), settings, options.minutes)
    status = 0
    try:
        with (
            tempfile.TemporaryDirectory(prefix="drives-", dir=RESULTS) as directory,
            served_drives(Path(directory), DRIVE_COUNT) as drives,
        ):
            for seed in itertools.islice(itertools.count(options.seed), options.cycles):
                run.run_cycle(seed, drives)
                if run.is_over:
                    break
    except KeyboardInterrupt:
        status = 128 + signal.SIGINT
    except (CommandFailed, PermissionError) as error:
        say(f"This machine cannot provide the disks: {error}")
        say("The run needs CAP_SYS_ADMIN, loop devices, and a kernel with all three file systems.")
        status = 2
    run.summarize()
    return 1 if run.failed_seeds else status


if __name__ == "__main__":
    sys.exit(main())
