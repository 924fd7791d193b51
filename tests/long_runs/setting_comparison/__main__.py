"""Queries Kafka's configuration classes and writes the results to `recorded.json.gz`."""

import argparse
import json
import re
import subprocess
import sys
from typing import Any

from harness.third_party import apache, java_programs

from long_runs.setting_comparison.combinations import combinations
from long_runs.setting_comparison.recorded import Keys, Reasons, read, write
from long_runs.setting_comparison.values import OWN, values_to_try


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--check",
        metavar="PATTERN",
        help="write nothing, and exit with status 1 if the recording is outdated for a setting "
        "that this regular expression matches",
    )
    pattern = parser.parse_args().check
    apache.install()
    java_programs.install()
    keys: dict[str, Keys] = _ask([])[0]
    if pattern is None:
        _record(keys)
        return 0
    return 0 if _is_recorded(keys, pattern) else 1


def _is_recorded(keys: dict[str, Keys], pattern: str) -> bool:
    """Return whether the recording has Kafka's declarations and answers for the matching keys."""
    chosen = {
        kind: {key: of for key, of in of_kind.items() if re.search(pattern, key)}
        for kind, of_kind in keys.items()
    }
    if not (count := sum(map(len, chosen.values()))):
        sys.exit(f"No setting matches {pattern}.")
    recorded_keys, recorded_reasons, _ = read()
    outdated = [
        f"The recording of the {kind} setting {key} is outdated.\n"
        for kind, of_kind in _try_values(chosen).items()
        for key, reasons in of_kind.items()
        if keys[kind][key] != recorded_keys[kind].get(key) or reasons != recorded_reasons[kind][key]
    ]
    sys.stdout.writelines([*outdated, f"{count} settings, {len(outdated)} of them outdated\n"])
    return not outdated


def _record(keys: dict[str, Keys]) -> None:
    """Record every setting, and Kafka's response to each value and combination that is tried."""
    reasons = _try_values(keys)
    sets = list(combinations())
    # Kafka ignores this unknown key, so only the combination itself is validated.
    nothing = {"kind": "broker", "key": "nobodys.key", "value": ""}
    whole = _ask([{"own": each, **nothing} for each in sets])[1:]
    write(keys, reasons, [(each, answer[0]) for each, answer in zip(sets, whole, strict=True)])
    sys.stdout.write(f"{sum(map(len, keys.values()))} settings, {len(sets)} sets\n")


def _try_values(keys: dict[str, Keys]) -> dict[str, Reasons]:
    questions: list[dict[str, Any]] = [
        {"own": OWN, "kind": kind, "key": key, "value": value}
        for kind, of_kind in keys.items()
        for key, of in of_kind.items()
        for value in values_to_try(of["type"], of["default"], of["validator"])
    ]
    reasons: dict[str, Reasons] = {kind: {key: {} for key in of} for kind, of in keys.items()}
    for asked, answer in zip(questions, _ask(questions)[1:], strict=True):
        reasons[asked["kind"]][asked["key"]][asked["value"]] = answer
    return reasons


def _ask(questions: list[dict[str, Any]]) -> list[Any]:
    lines = "".join(f"{json.dumps(question)}\n" for question in questions)
    done = subprocess.run(
        java_programs.command("KafkaSettings"),
        input=lines,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        check=True,
    )
    return [json.loads(line) for line in done.stdout.splitlines()]


if __name__ == "__main__":
    sys.exit(main())
