"""Checks that no group loses a record or stalls, and that no transactional group repeats one.

    PYTHONPATH=tests python -m long_runs.client_groups --only 'sarama|kafka-go' --rounds 3

The groups of each mode share a cluster, and the modes run one after the other. The run needs the
clients that `make foreign` installs. The exit status is 1 if a group fails. With
MINIKAFKA_INTEROP_TARGET=kafka, the nodes are Apache Kafka's.

Groups of the SDK and nine third-party clients copy six partitions on three nodes, with the settings
that they read from docs/reference/guarantees.md#what-to-set-in-each-client. In each round, a member
joins, leaves, dies or pauses, while a node is killed, restarted or paused. No group may reorder
records either.

`make client-groups` takes 10 minutes. `SEED` fixes the faults, but not the timing.
`build/client-groups` keeps the output of the members and nodes.
"""

import argparse
import random
import re
import shutil
import sys
import time
from collections.abc import Sequence
from itertools import islice
from pathlib import Path

from harness.brokers.broker import PROJECT
from harness.brokers.cluster import RunningCluster
from harness.third_party.copiers import AT_LEAST_ONCE, EXACTLY_ONCE

from long_runs.client_groups.audit import audit
from long_runs.client_groups.faults import Round, rounds
from long_runs.client_groups.groups import Kind, kinds
from long_runs.client_groups.run import PARTITIONS, SETTINGS, STALL_S, Run

FILES = PROJECT / "build/client-groups"
QUIET_S = 5
"""The run waits this long for late duplicates."""


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def play(groups: Sequence[Kind], played: Sequence[Round], directory: Path) -> list[str]:
    """Run the groups through the rounds, print their results, and return the failures."""
    recoveries_s: list[dict[Kind, float]] = []
    with (
        RunningCluster(directory, settings=SETTINGS) as cluster,
        Run(cluster, groups, directory) as run,
    ):

        def catch_up(after: object) -> None:
            recoveries_s.append(taken_s := run.catch_up())
            stalled = "".join(f"; {each.name} STALLED" for each in groups if each not in taken_s)
            say(f"{after}: caught up in {max(taken_s.values(), default=0):.0f} s{stalled}")

        run.until(lambda: run.written_count)
        catch_up(f"{len(groups)} groups start")
        for each in played:
            each.play(run)
            catch_up(each)
        run.stop_writing()
        catch_up(f"the input ends at {run.written_count * PARTITIONS} records")
        run.wait(QUIET_S)
        cluster.assert_alive()
    return judge(run, recoveries_s)


def judge(run: Run, recoveries_s: Sequence[dict[Kind, float]]) -> list[str]:
    of_input = audit(run.written_count, run.read["input"]).failures(may_repeat=False)
    failures = [f"input: {each}" for each in of_input]
    say(f"{'group':40} missing repeated reordered crashes  longest wait")
    for kind in run.kinds:
        found = audit(run.written_count, run.read[kind.name])
        crashes_count = sum(member.crashes_count for member in run.members_of(kind))
        longest_s = max(each.get(kind, STALL_S) for each in recoveries_s)
        say(
            f"{kind.name:40} {len(found.missing):7} {len(found.repeated):8} "
            f"{len(found.reordered):9} {crashes_count:7} {longest_s:11.0f} s"
        )
        faults = found.failures(may_repeat=kind.mode == AT_LEAST_ONCE)
        if any(kind not in each for each in recoveries_s):
            faults.append(f"stalled for over {STALL_S} s")
        failures += [f"{kind.name}: {each}" for each in faults]
    return failures


def main() -> int:
    parser = argparse.ArgumentParser("python -m long_runs.client_groups", description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="select groups by their names")
    parser.add_argument("--rounds", type=int, default=6, help="the rounds of faults in each mode")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="fix the faults")
    options = parser.parse_args()
    if not (selected := [kind for kind in kinds() if re.search(options.only, kind.name)]):
        parser.error(f"no group matches {options.only!r}")
    say(f"The seed is {options.seed}. The output of the members and nodes goes to {FILES}.")
    if FILES.exists():
        shutil.rmtree(FILES)
    started, failures, faults = time.monotonic(), [], rounds(options.seed)
    for mode in AT_LEAST_ONCE, EXACTLY_ONCE:
        played = list(islice(faults, options.rounds))
        if groups := [kind for kind in selected if kind.mode == mode]:
            failures += play(groups, played, FILES / mode)
    for failure in failures:
        say(f"FAILED {failure}")
    taken_s = time.monotonic() - started
    say(f"{len(selected)} groups had {len(failures)} failures, in {taken_s:.0f} s.")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
