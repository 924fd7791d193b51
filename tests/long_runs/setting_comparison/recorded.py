"""The record on disk: compressed JSON, the same bytes for the same answers."""

import gzip
import json
from pathlib import Path
from typing import Any, Final

_FILE: Final = Path(__file__).with_name("recorded.json.gz")

#: of one kind (broker, topic, group, client-metrics):
#: key → type, default, validator, internal, mode (of changes while a broker runs)
Keys = dict[str, dict[str, Any]]
#: key → value → why Kafka refuses it; of a broker: [at a start, while it runs, for all brokers]
Reasons = dict[str, dict[str, list[str | None]]]


#: whole sets of settings, each with why Kafka refuses to start with them
Combinations = list[tuple[dict[str, str], str | None]]


def write(keys: dict[str, Keys], reasons: dict[str, Reasons], combinations: Combinations) -> None:
    """Both by kind."""
    found = {"keys": keys, "reasons": reasons, "combinations": combinations}
    text = json.dumps(found, sort_keys=True)
    _FILE.write_bytes(gzip.compress(text.encode(), mtime=0))


def read() -> tuple[dict[str, Keys], dict[str, Reasons], Combinations]:
    """What `write` has written."""
    found = json.loads(gzip.decompress(_FILE.read_bytes()))
    return found["keys"], found["reasons"], found["combinations"]
