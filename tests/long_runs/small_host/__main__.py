"""Check that a node with much stored state runs and restarts under a limit of 128 MiB, and that a
start needs little more memory than running. Then measure what each kind of state costs. The exit
status is 1 if a check fails. The parts `full`, `offsets`, `journal` and `growth` need root.

A node with 100 full active segments, 100,000 offsets and a million compacted keys serves a load and
a replay, compacts, and restarts after `kill -9`. Another restarts with 300,000 offsets, and a third
with two full journal files of small entries. A start may need a quarter more memory than running.
The run also measures the memory with ten times the stored bytes, and the table in
docs/operating/sizing.md#memory.

`make small-host` takes 10 minutes, and `ARGS='--only costs'` selects a part. It needs 3 GB of disk,
and creates control groups below its own. With control groups of version 2, run it through
`systemd-run --scope -p Delegate=yes`.
"""

import argparse
import sys

from long_runs.small_host import costs, limited, starts
from long_runs.small_host.node import say

_PARTS = {
    "full": limited.run_full_node,
    "offsets": limited.run_many_offsets,
    "journal": limited.run_full_journal,
    "growth": limited.run_growth,
    "starts": starts.run,
    "costs": costs.run,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", action="append", choices=_PARTS, help="run only this part")
    failures = [each for name in parser.parse_args().only or _PARTS for each in _PARTS[name]()]
    say("\n".join(failures) or "All checks passed.")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
