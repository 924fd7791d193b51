"""Check that a node with much stored state runs and restarts under a limit of 128 MiB, and that a
start needs little more memory than running. Then measure what each kind of state costs. The exit
status is 1 if a check fails. The parts `full`, `offsets`, `journal` and `growth` need root.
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
