"""Reads and writes `recorded.json.gz`. The same results always produce the same bytes."""

import gzip
import json
from pathlib import Path
from typing import Any, Final

_FILE: Final = Path(__file__).with_name("recorded.json.gz")

#: The settings of one kind (broker, topic, group or client-metrics). Each key maps to its type,
#: default, validator, internal flag and dynamic update mode.
Keys = dict[str, dict[str, Any]]
#: For each key and value, the reasons why Kafka rejects it. A broker setting has three: at startup,
#: as a dynamic per-broker config, and as a cluster-wide default.
Reasons = dict[str, dict[str, list[str | None]]]


#: Complete configurations, each with the reason why Kafka refuses to start with it.
Combinations = list[tuple[dict[str, str], str | None]]


def write(keys: dict[str, Keys], reasons: dict[str, Reasons], combinations: Combinations) -> None:
    """Write the recording. `keys` and `reasons` are keyed by the kind of setting."""
    found = {"keys": keys, "reasons": reasons, "combinations": combinations}
    text = json.dumps(found, sort_keys=True)
    _FILE.write_bytes(gzip.compress(text.encode(), mtime=0))


def read() -> tuple[dict[str, Keys], dict[str, Reasons], Combinations]:
    """Return the keys, reasons and combinations of the recording."""
    found = json.loads(gzip.decompress(_FILE.read_bytes()))
    return found["keys"], found["reasons"], found["combinations"]
