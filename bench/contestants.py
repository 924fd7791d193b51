"""Describes the Kafka implementations that a benchmark compares, and chooses them from options."""

import json
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.brokers.broker import PROJECT, Software
from harness.brokers.cluster_node import Node
from harness.third_party import apache

NAMES = {Software.MINIKAFKA: "minikafka", Software.APACHE: "Apache Kafka"}
BASELINE = "baseline"
"""The name under which another checkout of minikafka appears in the results."""

# The import shows that the interpreter has the broker's dependencies.
_DESCRIBE_INTERPRETER = """
import json, platform, sys
import minikafka.records.crc
name = "%s %d.%d" % (platform.python_implementation(), *sys.version_info[:2])
print(json.dumps([name, sys._jit.is_enabled()]))
"""


@dataclass(frozen=True)
class Contestant:
    """One way to run a broker, which becomes one column of the report."""

    software: Software = Software.MINIKAFKA
    packages: Path = PROJECT
    """The checkout from which the broker imports minikafka."""
    interpreter: Path | None = None
    """The Python that runs the broker. By default, this is the one that runs the benchmark."""
    interpreter_has_jit: bool = False

    @property
    def has_jit(self) -> bool:
        return self.software is Software.APACHE or self.interpreter_has_jit

    def apply_to(self, node: Node) -> None:
        """Make the node start from this checkout and on this interpreter."""
        node.packages = self.packages
        if self.interpreter is not None:
            node.python = str(self.interpreter)


Contestants = dict[str, Contestant]
"""The compared implementations by their names in the report. The first is the measured one."""


def contestants(
    subject: str | None,
    reference: str | None,
    baseline: Path | None = None,
    interpreters: Sequence[Path] | None = None,
) -> Contestants:
    """Return the Kafka implementations to compare.

    `subject` is the implementation to measure, `reference` is the implementation to compare it
    with, and `baseline` is another checkout of minikafka. Each of `interpreters` also runs this
    checkout. The default reference is Apache Kafka, or none if a baseline is given. Comparing
    Apache Kafka with itself shows the measurement noise.
    """
    if baseline is not None and not (baseline / "minikafka").is_dir():
        sys.exit(f"--baseline {baseline} is not a checkout of minikafka")
    if subject == "kafka" and not apache.available():
        sys.exit(
            "--subject kafka needs Apache Kafka, which is not available; install Java and Maven"
        )
    softwares = [Software(subject or "minikafka")]
    reference = reference or ("none" if baseline else "kafka")
    if reference == "minikafka" or (reference == "kafka" and apache.available()):
        softwares.append(Software(reference))
    named = [(NAMES[software], Contestant(software)) for software in softwares]
    if baseline is not None:
        named.append((BASELINE, Contestant(packages=baseline)))
    named += map(_on_interpreter, interpreters or ())
    chosen: Contestants = {}
    for name, contestant in named:
        chosen[_unused(name, chosen)] = contestant
    return chosen


def _unused(name: str, chosen: Contestants) -> str:
    return _unused(f"{name} again", chosen) if name in chosen else name


def _on_interpreter(interpreter: Path) -> tuple[str, Contestant]:
    """Return a name such as "CPython 3.15" and the contestant that runs on the interpreter."""
    problem = f"--interpreter {interpreter} cannot run the broker"
    command = [str(interpreter), "-c", _DESCRIBE_INTERPRETER]
    try:
        done = subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=False)
    except OSError as error:
        sys.exit(f"{problem}: {error.strerror}")
    if done.returncode or not done.stdout.startswith("["):
        reason = done.stderr.strip().rpartition("\n")[2] or "unexpected output"
        sys.exit(f"{problem} ({reason}); give a Python in which minikafka is installed")
    name, has_jit = json.loads(done.stdout)
    return name, Contestant(interpreter=interpreter, interpreter_has_jit=has_jit)
