"""Implements `minikafka monitoring`, which copies the Prometheus and Grafana files from
`minikafka.server.metrics` and fills in the addresses of the nodes and the groups that must run.
"""

import json
import re
from argparse import Namespace
from collections.abc import Sequence
from importlib.resources import files
from pathlib import Path
from typing import Final

from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.runtime.disk.absence import path_exists

_NAMES: Final = ("prometheus.yml", "alerts.yml", "dashboard.json")
_SHIPPED_TARGETS: Final = '["127.0.0.1:9404"]'


def run(options: Namespace) -> int:
    """Write the configuration files for Prometheus and Grafana, and print their paths. Raises
    ToolError without writing anything if one of the files already exists.
    """
    directory = Path(options.directory)
    for target in options.targets:
        if not re.fullmatch(r"[^\s/,]+:\d+", target):
            raise UsageError(f"a node's address must be HOST:PORT, not {target!r}")
    must_run = _must_run_rules(options.must_run)
    if there := [name for name in _NAMES if path_exists(directory / name)]:
        raise ToolError(f"{directory} already contains {', '.join(there)}; nothing was written")
    directory.mkdir(parents=True, exist_ok=True)
    for name in _NAMES:
        text = (files("minikafka.server.metrics") / "files" / name).read_text(encoding="utf-8")
        if options.targets:
            text = text.replace(_SHIPPED_TARGETS, json.dumps(options.targets))
        if name == "alerts.yml":
            text += must_run
        (directory / name).write_text(text, encoding="utf-8", newline="\n")
        print(directory / name)
    return OK


def _must_run_rules(groups: Sequence[str]) -> str:
    """Return the YAML of a recording rule for each group, whose series the alerts select.

    A name appears only as such a rule's label, which Prometheus reads neither as PromQL nor as a
    template.
    """
    text = "  - name: minikafka-must-run\n    rules:\n" if groups else ""
    for group in dict.fromkeys(groups):
        if not re.fullmatch(r"[^\ud800-\udfff]+", group):
            raise UsageError(f"--must-run needs a group's name in UTF-8, not {group!r}")
        # JSON would escape some characters as surrogate pairs, which YAML refuses.
        name = "".join(
            each if each.isprintable() and each not in '"\\' else f"\\U{ord(each):08x}"
            for each in group
        )
        text += (
            "      - record: consumergroup:kafka_group:must_run\n"
            "        expr: vector(1)\n"
            f'        labels: {{ consumergroup: "{name}" }}\n'
        )
    return text
