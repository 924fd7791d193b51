"""Queries Kafka's configuration classes and writes the results to `recorded.json.gz`."""

import json
import subprocess
import sys
from typing import Any

from harness.third_party import apache, java_programs

from long_runs.setting_comparison.combinations import combinations
from long_runs.setting_comparison.recorded import Keys, Reasons, write
from long_runs.setting_comparison.values import OWN, values_to_try


def main() -> int:
    """Record every setting, and Kafka's response to each value and combination that is tried."""
    apache.install()
    java_programs.install()
    keys: dict[str, Keys] = _ask([])[0]
    questions: list[dict[str, Any]] = [
        {"own": OWN, "kind": kind, "key": key, "value": value}
        for kind, of_kind in keys.items()
        for key, of in of_kind.items()
        for value in values_to_try(of["type"], of["default"], of["validator"])
    ]
    reasons: dict[str, Reasons] = {kind: {key: {} for key in of} for kind, of in keys.items()}
    for asked, answer in zip(questions, _ask(questions)[1:], strict=True):
        reasons[asked["kind"]][asked["key"]][asked["value"]] = answer
    sets = list(combinations())
    # Kafka ignores this unknown key, so only the combination itself is validated.
    nothing = {"kind": "broker", "key": "nobodys.key", "value": ""}
    whole = _ask([{"own": each, **nothing} for each in sets])[1:]
    write(keys, reasons, [(each, answer[0]) for each, answer in zip(sets, whole, strict=True)])
    sys.stdout.write(f"{len(questions)} values, {len(sets)} sets\n")
    return 0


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
