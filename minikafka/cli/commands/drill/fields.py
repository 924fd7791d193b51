"""Finds the records' numbers in the values of `--results-topic`, as `--field` names them."""

import json
from collections.abc import Iterable

from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.decoding import Decoder
from minikafka.operations.selecting.fields import Fields, items, read_path
from minikafka.records.record import Record
from minikafka.runtime.event_loop import run_in_new_loop
from minikafka.testing import inspection
from minikafka.testing.drill.judging import number_of


class TopicResults:
    """Reads the results of a topic. The drill asks often, so each value is decoded only once."""

    def __init__(self, topic: str, field: str) -> None:
        self._topic, self._field = topic, field
        self._known: dict[Record, list[object]] = {}

    def of(self, records: Iterable[inspection.Record], registry_url: str | None) -> list[object]:
        # A header can hold the schema id.
        found = [Record(0, 0, None, each.value, each.headers) for each in records if each.value]
        if new := [each for each in found if each not in self._known]:
            for record, value in zip(new, self._values(new, registry_url), strict=True):
                # The reason why a value is unreadable becomes a result that a failure shows.
                results = [value] if isinstance(value, str) else results_in(value, self._field)
                self._known[record] = [*results]
        return [result for each in found for result in self._known[each]]

    def _values(self, records: list[Record], registry_url: str | None) -> list[bytes | str]:
        if not registry_url:
            return [each.value or b"" for each in records]
        from minikafka.cli.commands.drill.decoding import decoded_values  # noqa: PLC0415  # It needs an extra.

        return run_in_new_loop(decoded_values(registry_url, self._topic, records))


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
    except ValueError, LookupError, TypeError:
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
