"""Runs the Windows suites under Wine, and exits with status 1 if any of them fails.

    PYTHONPATH=tests python -m long_runs.windows [SUITE ...]
    PYTHONPATH=tests python -m long_runs.windows python -m pytest tests/platforms -k ctrl

The second form passes its arguments to the Windows Python, for investigating a failure.
"""

import sys
import time

from long_runs.windows import wine

_PYTEST = ("-m", "pytest", "-p", "long_runs.windows.skips", "-p", "no:cacheprovider")
_REPORTING = ("--quiet", "--tb=short", "--timeout=600")
SUITES = {
    "platforms": (*_PYTEST, *_REPORTING, "tests/platforms"),
    "kit": (*_PYTEST, *_REPORTING, "tests/testing"),
    "scenarios": (*_PYTEST, *_REPORTING, "tests/scenarios"),
    "avro": (*_PYTEST, *_REPORTING, "tests/unit/client/schema_registry/test_avro_limits.py"),
    "kills": ("-m", "long_runs.windows.kills", "--faults=kills", "--rate=200"),
}


def main(words: list[str]) -> int:
    is_direct = words[:1] == ["python"]
    if not is_direct and not SUITES.keys() >= set(words):
        sys.exit(f"the suites are {', '.join(SUITES)}")
    wine.install()
    try:
        if is_direct:
            return wine.run_python(*words[1:])
        failed = [name for name in words or SUITES if not _passes(name)]
    finally:
        wine.stop()
    _say(f"failed: {', '.join(failed)}" if failed else "all suites passed")
    return int(bool(failed))


def _passes(suite: str) -> bool:
    _say(suite)
    began = time.monotonic()
    status = wine.run_python(*SUITES[suite])
    _say(f"{suite}: exit status {status} after {time.monotonic() - began:.0f} s")
    return status == 0


def _say(text: str) -> None:
    sys.stdout.write(f"== {text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
