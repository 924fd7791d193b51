"""Chooses the values to try for a setting, based on its type and on its validator's limits."""

import re
from typing import Final

#: The settings of a single-node cluster.
OWN: Final = {
    "process.roles": "broker,controller",
    "node.id": "7",
    "listeners": "PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "7@127.0.0.1:9093",
}

_INTEGERS: Final = {-3, -2, -1, 0, 1, 2, 3, 10, 1000, 2**31 - 1, 2**31, 2**63 - 1, 2**63}
_NUMBERS: Final = ("", "x", "1.5", " 5 ", "+5", "1_0")
_BY_TYPE: Final = {
    "BOOLEAN": ("true", "FALSE", " true ", "", "yes", "1"),
    "CLASS": ("", "com.example.Absent"),
    "DOUBLE": ("-0.1", "0", "0.5", "1", "1.1", "1e3", "2f", "x", ""),
    "LIST": ("", "x", "x,y", "x,,y", "x,x", "none"),
    "PASSWORD": ("", "x"),
    "STRING": ("", " ", "x", "X:1", "none"),
}


def values_to_try(kind: str, default: str | None, validator: str | None) -> list[str]:
    """Return the values to try for a setting with this Kafka type, default and validator."""
    numbers = {int(text) for text in re.findall(r"-?\d+", validator or "")}
    if kind in ("INT", "LONG", "SHORT"):
        if default is not None and re.fullmatch(r"-?\d+", default):
            numbers |= {int(default), int(default) // 2, int(default) * 2}
        around = {number + step for number in numbers for step in (-1, 0, 1)}
        return [*map(str, sorted(_INTEGERS | around)), *_NUMBERS]
    words = re.findall(r"[\w.-]+", validator or "") if kind in ("STRING", "LIST") else []
    cased = (each for word in words for each in (word, word.upper(), word.lower()))
    tried = [*_BY_TYPE[kind], *cased]
    if default is not None:
        tried.append(default)
    return list(dict.fromkeys(tried))
