"""Finds the records' numbers in the values of `--results-topic`, as `--field` names them."""

import json

from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.decoding import Decoder
from minikafka.operations.selecting.fields import Fields, items, read_path
from minikafka.records.record import Record
from minikafka.testing.drill.judging import number_of


def results_in(value: bytes, field: str) -> list[object]:
    """Return the numbers in a field of a JSON value, or else something that a failure can show."""
    if number_of(named := _by_name(value, field)) >= 0:
        return [named]
    return [each for each in _by_path(value, field) if number_of(each) >= 0] or [named]


def _by_name(value: bytes, name: str) -> object:
    """Look up a member, or members that are joined by dots. Without one, return the whole value."""
    try:
        found = json.loads(value)
        for part in [name] if name in found else name.split("."):
            found = found[part]
    except (ValueError, LookupError, TypeError):
        return value
    return found


def _by_path(value: bytes, text: str) -> list[object]:
    """Follow a path of `consume --filter`. `key` and `header` are only members of the value."""
    try:
        path, end = read_path(text, 0)
        if path.root != "value":
            path, end = read_path(text := f"value.{text}", 0)
    except FilterError:
        return []
    fields = Fields(Decoder(""), Record(0, 0, None, value))
    return items(fields.at(path)) if end == len(text) else []
