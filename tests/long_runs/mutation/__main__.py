"""Removes each guard of the core and of access control, and lists those that no test needs.

    PYTHONPATH=tests python -m long_runs.mutation [--minutes 30] [--only security] [TEST_PATH ...]

`guards.py` defines what a guard is. Each selection of tests first runs unchanged, which shows in
which tests each guard makes a difference. A forked process then runs the cheapest of those tests
without the guard, until one fails. The outcome is one of these:

- caught: a test failed.
- crashed: a test failed with a `TypeError`, `AttributeError` or `NameError`. That shows that the
  code needs the guard, but not that a test checks the result.
- timed out: a test did not end, or gave up waiting. A busy machine can cause that too.
- survived: the guard made a difference, but the tests passed without it.
- not reached: the guard made a difference in no test.
- not tried: the time was up.

`build/mutation/unnoticed.txt` lists the guards of the last four kinds. If a client could notice
that such a guard is missing, add a test, and pass its file to this program to see it caught. Do not
delete a guard because it is listed. A run continues the previous one, and repeats a trial only if
the guard's function or the selection's files have changed. Delete `build/mutation` to start over.

A guard's trial starts no further test after one second of tests. A guard that most tests reach can
therefore survive although some test needs it. `--cpu-per-guard 20` gives the survivors more time,
so try that before you write a test.

`make mutation` lasts for `MINUTES` (default 30), and needs `fork`. `ARGS='--only core'` selects the
core's deciding code, and `ARGS='--only security'` the permission checks, the authorizer and SASL.
With `--min-noticed N`, the run fails if the tests notice fewer guards.

Two maintained tools were considered. Cosmic Ray changes the files in place and starts the test
command for each mutant, which costs seconds of imports. mutmut 3 forks as this program does, but it
changes every literal, operator and argument, and chooses tests by the functions that they call.
Most of its time would go to mutants that are not guards, and to tests that never trigger them.
"""

import argparse
import os
import sys
import time
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from long_runs.mutation import access_control
from long_runs.mutation.guards import Guard, SwitchedSource
from long_runs.mutation.results import Results
from long_runs.mutation.trials import Trials

ROOT = Path(__file__).resolve().parents[3]
OUTPUT = ROOT / "build" / "mutation"
RESULTS = OUTPUT / "results.jsonl"
SERVER, TESTS = ROOT / "minikafka" / "server", ROOT / "tests"

AREAS = {
    "producers": "log/producers/*.py",
    "partition": """
        replication/partition.py replication/appending.py replication/delayed_produce.py
        replication/transaction_verification.py replication/leader/isr*.py
        replication/leader/follower_state.py replication/leader/follower_fetches.py
        replication/follower/truncation.py replication/fetch/reading.py
    """,
    "offsets": "coordinators/group/offsets/*.py",
    "transactions": "coordinators/transaction/*.py",
    "elections": "controller_core/replicas/*.py controller_core/nodes/sessions.py",
    "raft": "raft_core/*.py",
    "groups": """
        coordinators/group/*.py coordinators/group/classic/*.py coordinators/group/modern/*.py
        coordinators/group/consumer/*.py
    """,
}
"""The files in `minikafka/server`, starting with those that protect records and offsets."""

SELECTIONS = [
    """
    unit/log/test_producer_state.py unit/log/test_committed_reads.py
    unit/replication/test_partition.py unit/replication/test_isr.py
    unit/replication/test_truncation.py unit/replication/test_replica_manager.py
    unit/replication/test_purgatory.py unit/api/test_*transaction*.py unit/api/test_txn_*.py
    unit/api/test_init_producer_id.py unit/api/test_*replica_fetch.py
    unit/api/test_produce_waiting.py unit/api/test_records_deletion.py
    unit/api/test_list_offsets.py unit/api/test_offset_for_leader_epoch.py
    """,
    """
    unit/coordinators/transaction unit/coordinators/group scenarios/groups
    unit/api/test_*group_requests.py
    """,
    "unit/controller_core scenarios/controller",
    "unit/raft_core scenarios/raft scenarios/quorum unit/raft_runtime",
    """
    scenarios/replication unit/log/test_snapshots.py unit/log/test_log_recovery.py
    unit/log/test_partition_log.py unit/log/test_losses.py unit/log/test_log_repair.py
    unit/api/test_produce.py unit/api/test_fetch.py unit/api/test_leader_hints.py
    unit/replication/test_log_flusher.py unit/replication/test_reserve.py
    unit/replication/test_log_journal.py unit/log/test_journal_format.py
    unit/log/test_corrupt_segments.py simulation/security/rights/test_refused_fetches.py
    """,
    "unit/coordinators/test_*.py unit/controller_runtime",
    "scenarios/transactions simulation/groups",
    "simulation/sdk/consumer",
    "scenarios/cluster simulation/sim",
    "simulation/quorum",
    "simulation/replication",
]
"""The paths in `tests`, nearest first. Tests that start a broker process would not see a mutant."""


def expand(directory: Path, patterns: str) -> list[Path]:
    """Return the paths that match the patterns, each of which must match something."""
    matches = {pattern: sorted(directory.glob(pattern)) for pattern in patterns.split()}
    if outdated := [pattern for pattern, paths in matches.items() if not paths]:
        sys.exit(f"Nothing in {directory} matches {outdated}. Update {__file__}.")
    return [path for paths in matches.values() for path in paths]


def core() -> tuple[SwitchedSource, list[str]]:
    """Return the guards of the core's deciding code, and the selections of tests for them."""
    files = {area: expand(SERVER, patterns) for area, patterns in AREAS.items()}
    return SwitchedSource(files), SELECTIONS


def security() -> tuple[SwitchedSource, list[str]]:
    """Return the guards of access control, and the selections of tests for them."""
    files = {area: expand(SERVER, patterns) for area, patterns in access_control.AREAS.items()}
    return access_control.switched_source(SERVER, files), access_control.SELECTIONS


SUBJECTS = {"security": security, "core": core}


def digest(paths: list[Path]) -> str:
    """Return a digest of the files at and below the paths."""
    contents = sha256()
    for file in (file for path in paths for file in (path, *sorted(path.rglob("*")))):
        if file.is_file() and file.suffix != ".pyc":
            contents.update(file.read_bytes())
    return contents.hexdigest()[:12]


def run_selection(paths: list[Path], trials: Trials) -> None:
    """Run pytest in a child, because a process can run it only once."""
    with TemporaryDirectory(prefix="mutation-") as temporary:
        if not (child := os.fork()):
            options = ["-qq", "--tb=line", "--timeout=0", "-m", "not slow", "-pno:cacheprovider"]
            status = pytest.main([*options, f"--basetemp={temporary}", *map(str, paths)], [trials])
            sys.stdout.flush()
            os._exit(status)
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if status == pytest.ExitCode.TESTS_FAILED:
        say("The tests above fail with all guards in place, so they were left out.")
    elif status:
        sys.exit(f"pytest exited with status {status}.")


def describe(guard: Guard, results: Results) -> str:
    place = f"{guard.path.relative_to(ROOT)}:{guard.line}"
    return f"{place}: {results.outcome(guard)}: in {guard.function}, {guard.change}\n"


def say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def try_guards(
    source: SwitchedSource, selections: list[list[Path]], cpu_per_guard_s: float, deadline_s: float
) -> int:
    """Try the selections of tests in turn, and return how many of them remain unfinished."""

    def is_open(selection: str) -> bool:
        results = Results(RESULTS)
        return any(results.needs_trial(guard, selection) for guard in source.guards)

    unfinished_count = 0
    for paths in selections:
        selection = f"{digest(paths)} {cpu_per_guard_s:g}"
        if (left_s := deadline_s - time.monotonic()) > 0 and is_open(selection):
            say(f"{left_s / 60:.0f} minutes left: starting with {paths[0]}")
            trials = Trials(source, Results(RESULTS), selection, cpu_per_guard_s, deadline_s)
            run_selection(paths, trials)
        unfinished_count += is_open(selection)
    return unfinished_count


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=30, help="0 only prints the results")
    parser.add_argument("--only", choices=SUBJECTS, help="remove only the guards of this subject")
    parser.add_argument("--cpu-per-guard", type=float, default=1, help="in seconds")
    parser.add_argument(
        "--min-noticed", type=int, default=0, help="fail if the tests notice fewer guards than this"
    )
    parser.add_argument("tests", nargs="*", type=Path, help="try only these files or directories")
    options = parser.parse_args()
    deadline_s = time.monotonic() + 60 * options.minutes
    OUTPUT.mkdir(parents=True, exist_ok=True)
    guards: list[Guard] = []
    unfinished_count = 0
    for subject in [options.only] if options.only else SUBJECTS:
        source, listed = SUBJECTS[subject]()
        selections = [options.tests] if options.tests else [expand(TESTS, each) for each in listed]
        unfinished_count += try_guards(source, selections, options.cpu_per_guard, deadline_s)
        guards += source.guards
    results = Results(RESULTS)
    unnoticed = [describe(guard, results) for guard in guards if results.is_unnoticed(guard)]
    (OUTPUT / "unnoticed.txt").write_text("".join(unnoticed))
    say("\n".join(results.table(guards)))
    say(f"Unfinished selections of tests: {unfinished_count}. See {OUTPUT / 'unnoticed.txt'}.")
    if (noticed_count := len(guards) - len(unnoticed)) < options.min_noticed:
        sys.exit(f"The tests noticed {noticed_count} guards, fewer than {options.min_noticed}.")


if __name__ == "__main__":
    main()
