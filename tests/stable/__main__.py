"""Writes the product's present interfaces to `released.txt`, as a step of RELEASING.md."""

import logging
import re
import sys
from collections.abc import Iterator, Set
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.documents import table_rows

from stable import record
from stable.metrics import declared_metrics
from stable.present import DECLARED, observed
from stable.record import Entry


def unobserved(present: Set[Entry]) -> Iterator[str]:
    """Name the metrics, commands and documented keys that the scene does not show."""
    yield from map(str, declared_metrics() - present)
    keys: dict[str, set[str]] = {}
    for name, detail in present:
        if name.startswith("json "):
            keys.setdefault(name.removeprefix("json "), set()).update(re.findall(r"\w+", detail))
    # An alias has the same flags as its action, and `produce` only reads JSON.
    flags: dict[str, set[str]] = {}
    for name, detail in present:
        flags.setdefault(name, set()).add(detail)
    for name in flags:
        command = name.removeprefix("command ")
        if "optional --json" in flags[name] and command.startswith("minikafka"):
            siblings = (each for each in keys if each.split()[:2] == command.split()[:2])
            if command != "minikafka produce" and all(
                flags.get(f"command {each}") != flags[name] for each in siblings
            ):
                yield f"json {command}"
    for commands, document in table_rows("reference/cli.md", "JSON output"):
        first = re.match(r"\[?\{[^.]*\}", document)
        documented = set(re.findall(r"\w+", first[0] if first else ""))
        for command in commands.split(", "):
            missing = documented - keys.get(f"minikafka {command}", set())
            yield from (f"json minikafka {command}: {key}" for key in sorted(missing))


def main() -> None:
    logging.basicConfig(level=logging.ERROR)  # Otherwise the first command would set up logging.
    with TemporaryDirectory() as folder:
        present = observed(Path(folder), declared_metrics() | record.read())
    present = present.union(*(derive() for derive in DECLARED))
    if missing := sorted(unobserved(present)):
        sys.exit("\n".join(["Extend scene.py or json_output.py, so that they show:", *missing]))
    try:
        sys.stdout.write(f"Added {record.renew(present)} lines to {record.RECORD.name}.\n")
    except ValueError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
