"""Runs the comparison of Kafka's tools, and exits with status 1 if there are differences."""

import sys
import tempfile
from pathlib import Path

from harness.brokers.broker import Software
from harness.third_party.java_programs import ToolHost

from long_runs.tool_comparison.recorded import differences, write
from long_runs.tool_comparison.scenario import run_scenario


def say(text: str) -> None:
    sys.stdout.write(text + "\n")


def main(arguments: list[str]) -> int:
    with tempfile.TemporaryDirectory() as scratch, ToolHost() as tools:
        theirs = run_scenario(Software.APACHE, Path(scratch, "kafka"), tools)
        if "--record" in arguments:
            write(theirs)
        ours = run_scenario(Software.MINIKAFKA, Path(scratch, "minikafka"), tools)
    found, reasons = differences(theirs, ours)
    say(f"{len(ours)} commands")
    for reason in sorted(reasons):
        say(f"not compared: {reason}")
    say("\n".join(found) if found else "There are no other differences.")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
