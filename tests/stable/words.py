"""Derives the names that users write or match as strings, such as incidents and alerts."""

import inspect
import re
import sys
from typing import Any, Literal, TypeAliasType, get_args, get_origin

from harness.project_files import ROOT

from minikafka.cli.commands.drill import sending
from minikafka.experiments import catalogue, profiling
from minikafka.testing import placeholders
from minikafka.testing.drill import incidents, plan, verdicts
from minikafka.testing.security import client_settings, options
from minikafka_client.service import dead_letters
from stable.record import Entry


def words() -> set[Entry]:
    alerts = (ROOT / "minikafka/server/metrics/files/alerts.yml").read_text(encoding="utf-8")
    facts = re.findall(r'(?m)^ +"([\w.]+)": ', inspect.getsource(dead_letters.DeadLetters.send))
    tables = {
        "alert": re.findall(r"- alert: (\w+)", alerts),
        "client library": client_settings._CLIENTS,
        "dead-letter header": [dead_letters._HEADER_PREFIX + name for name in facts],
        "drill incident": [plan.ALL, *incidents.INCIDENTS],
        "drill kind": get_args(verdicts.FailureKind) + get_args(verdicts.SkipKind),
        "experiment": [each.name for each in catalogue.EXPERIMENTS],
        "placeholder": _placeholders(),
        "profiled workload": profiling.LOADS,
        "security kind": options.KINDS,
    }
    return {Entry(f"word {kind} {name}") for kind, names in tables.items() for name in names}


def _placeholders() -> list[str]:
    names = (*placeholders.ADDRESS_PARTS, sending.NUMBER, *plan.drill_values({"NAME": "host:1"}))
    return [f"{{{name}}}" for name in names]


def literal_values(name: str, annotation: object, owner: Any) -> list[str]:
    """Describe the values that an annotation of `owner` lists in a `Literal` or an alias of one.

    This reads the annotation as text, because it may use names that only type checkers import.
    """
    spelled = re.sub(r"\b[A-Z_]\w+", lambda word: _alias(word[0], owner), str(annotation))
    listed = ",".join(re.findall(r"Literal\[(.*?)\]", spelled))
    return [f"value {name} {value}" for value in re.findall(r"[\w.-]+", listed)]


def _without_alias(kind: object) -> object:
    return kind.__value__ if isinstance(kind, TypeAliasType) else kind


def _alias(name: str, owner: Any) -> str:
    """Return the `Literal` that a name stands for, or else the name."""
    scopes = [vars(sys.modules[owner.__module__])]
    if name not in scopes[0]:
        scopes = [vars(m) for path, m in list(sys.modules.items()) if path.startswith("minikafka")]
    meanings = (_without_alias(scope.get(name)) for scope in scopes)
    found = {str(each) for each in meanings if get_origin(each) is Literal}
    assert len(found) <= 1, f"cannot tell which {name} {owner} means: {found}"
    return found.pop() if found else name
