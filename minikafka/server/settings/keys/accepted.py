"""Parses the text tables of the Kafka keys that minikafka accepts but does not use.

A `server.properties` file may set these keys, and they are validated and described like all others.
To keep startup fast, the tables are parsed only when such a key is set or described.

Each entry is a line of the form `key: type = default[, allowed][, dynamic]`, followed by its
indented description. `allowed` is `1..`, `0..86400`, `one/of/these`, `~OF/ANY/CASE` or `non-empty`.
The default `null` means unset, and an omitted default is the empty string. The flags `internal` and
`relied_upon` mean the same as in `declare.setting`. A backslash continues a line.
"""

from functools import cache
from typing import Any, Final

from minikafka.server.settings.declare import Dynamic, Setting, one_of_any_case, setting
from minikafka.server.settings.keys import (
    accepted_coordinators,
    accepted_operation,
    accepted_security,
)
from minikafka.server.settings.kinds import (
    BOOLEAN,
    CLASS,
    DOUBLE,
    INT,
    LIST,
    LONG,
    PASSWORD,
    PLUGIN,
    SHORT,
    STRING,
)

_KINDS: Final = {
    kind.name: kind for kind in (BOOLEAN, STRING, INT, SHORT, LONG, DOUBLE, LIST, CLASS, PASSWORD)
} | {"plugin": PLUGIN}
_DYNAMIC: Final[dict[str, Dynamic]] = {"per-broker": "per-broker", "cluster-wide": "cluster-wide"}

#: Keys of earlier Kafka versions that were removed in Kafka 4.
REMOVED: Final = frozenset(
    {
        "broker.id.generation.enable",
        "control.plane.listener.name",
        "delegation.token.master.key",
        "inter.broker.protocol.version",
        "log.message.downconversion.enable",
        "log.message.format.version",
        "log.message.timestamp.difference.max.ms",
        "log.cleaner.io.max.bytes",
        "offsets.commit.required.acks",
        "password.encoder.secret",
        "reserved.broker.max.id",
    }
)


@cache
def accepted_settings() -> dict[str, Setting[Any]]:
    """Return the declarations of the Kafka settings that minikafka accepts but does not use, keyed
    by setting name.
    """
    tables = (accepted_security.TABLE, accepted_coordinators.TABLE, accepted_operation.TABLE)
    found = (each for table in tables for each in read_table(table))
    return {each.key: each for each in found}


def read_table(table: str) -> list[Setting[Any]]:
    """Parse a text table in which each entry gives a setting's name, type, default and description.
    Return a `Setting` declaration for each entry.
    """
    declarations: list[Setting[Any]] = []
    for line in table.splitlines():
        if line.startswith(" "):
            last = declarations[-1]
            last.doc = f"{last.doc} {line.strip()}".lstrip()
        elif line:
            declarations.append(_read_entry(line))
    return declarations


def _read_entry(line: str) -> Setting[Any]:
    key, _, rest = line.partition(": ")
    kind_name, _, rest = rest.partition(" =")
    default, *rules = rest.strip().split(", ") if rest.strip() else [""]
    kind = _KINDS[kind_name]
    options: dict[str, Any] = {}
    for rule in rules:
        if rule in _DYNAMIC:
            options["dynamic"] = _DYNAMIC[rule]
        elif rule in ("internal", "relied_upon"):
            options[rule] = True
        elif rule == "non-empty":
            options["check"] = _require_text
        elif ".." in rule:
            low, _, high = rule.partition("..")
            options["at_least"] = int(low)
            options["at_most"] = (float(high) if "." in high else int(high)) if high else None
        elif rule.startswith("~"):
            options["check"] = one_of_any_case(*rule[1:].split("/"))
        else:
            options["one_of"] = tuple(rule.split("/"))
    value: Any = None if default == "null" else kind.parse(default)
    sensitive = kind is PASSWORD
    return setting(key, value, kind=kind, doc="", acted_upon=False, sensitive=sensitive, **options)


def _require_text(text: str) -> str | None:
    return None if text else "String must be non-empty"


def is_removed(key: str) -> bool:
    """Return whether `key` is a ZooKeeper setting or another key that was removed in Kafka 4."""
    return key.startswith("zookeeper.") or key in REMOVED
