"""Parses the settings, topics and listeners in the options of pytest and of `minikafka up`.

Each function raises ValueError for an invalid line.
"""

import re
from collections.abc import Iterable
from typing import Any


def parse_pairs(lines: Iterable[str]) -> dict[str, str]:
    pairs = {}
    for line in lines:
        key, equals, value = map(str.strip, line.partition("="))
        if not (key and equals):
            raise ValueError(f"{line!r} does not have the form KEY=VALUE")
        pairs[key] = value
    return pairs


def parse_topics(lines: Iterable[str]) -> dict[str, dict[str, Any]]:
    topics: dict[str, dict[str, Any]] = {}
    for line in lines:
        name = None
        for word in line.split():
            if "=" in word and name is not None:
                topics[name].setdefault("config", {}).update(parse_pairs([word]))
            elif re.fullmatch(r"[\w.-]+(:\d+){0,2}", word):
                name, *counts = word.split(":")
                keywords = zip(("partitions", "replication_factor"), map(int, counts), strict=False)
                topics[name] = dict(keywords)
            else:
                raise ValueError(f"{word!r} does not have the form NAME[:PARTITIONS[:REPLICAS]]")
    return topics


def parse_listeners(lines: Iterable[str]) -> dict[str, dict[str, Any]]:
    listeners: dict[str, dict[str, Any]] = {}
    for line in lines:
        found = re.fullmatch(r"([\w-]+):([\w-]+)(?::(\d+))?(\s+tls=false)?", line.strip())
        if found is None:
            raise ValueError(f"{line!r} does not have the form NAME:KIND[:PORT] [tls=false]")
        name, kind, port, is_unencrypted = found.groups()
        listeners[name] = {"kind": kind, "port": int(port or 0)}
        if is_unencrypted:
            listeners[name]["tls"] = False
    return listeners
