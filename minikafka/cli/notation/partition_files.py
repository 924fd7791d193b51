"""Reads files with per-partition replicas or offsets, in the formats of Kafka's tools and rpk.

| Content | Format |
|---|---|
| replicas | `{"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [1, 2]}]}` |
| offsets | the same with `"offset": 5`, or lines of `[group,]topic,partition,offset` |

Columns may be separated by commas, semicolons, tabs or spaces. A single error causes the whole file
to be rejected.
"""

import csv
import io
import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from minikafka.cli.exits import ToolError
from minikafka.text.text_file import decode_text
from minikafka.text.wording import some_of
from minikafka_client import TopicPartition

_Entry = tuple[str, Any, Any, Any]
"""An entry of a replicas file or an offsets file, before it is validated. It holds the entry's
location in the file, its topic, its partition and its value.
"""

Replica = tuple[int, TopicPartition]
"""A broker's id and one of its partitions."""

ANY_DIRECTORY: Final = "any"
_COLUMNS: Final = ["group", "topic", "partition", "offset"]
_PLAN_TITLES: Final = (
    "Proposed partition reassignment configuration",
    "Current partition replica assignment",
)


def read_replicas(path: str) -> dict[TopicPartition, list[int]]:
    """Read a partition reassignment plan in the JSON format of `kafka-reassign-partitions`, and
    return the replicas of each partition. The path `-` means stdin.

    Raises ToolError or OSError if the file is invalid or unreadable.
    """
    entries, directories = _read(path, _plan_entries)
    if any(each != ANY_DIRECTORY for *_, paths in directories for each in _listed(paths)):
        sys.stderr.write(
            "minikafka: log_dirs is ignored, because each broker chooses the directory for a "
            "replica\n"
        )
    return _checked(path, entries, _replicas)


def read_reassignment(path: str) -> tuple[dict[TopicPartition, list[int]], dict[Replica, str]]:
    """Read a plan like `read_replicas`, and also return the log directories that it names."""
    entries, directories = _read(path, _plan_entries)
    replicas = _checked(path, entries, _replicas)
    found: dict[Replica, str] = {}
    for partition, paths in _checked(path, directories, lambda value: value).items():
        if paths is None:
            continue
        if list(map(type, _listed(paths))) != [str] * len(replicas[partition]):
            raise ToolError(f"{path}: log_dirs must have one path for each replica, not {paths}")
        pairs = zip(replicas[partition], paths, strict=True)
        found |= {(broker, partition): each for broker, each in pairs if each != ANY_DIRECTORY}
    return replicas, found


def read_partitions(path: str) -> list[TopicPartition]:
    """Read the partitions in a JSON file for `kafka-leader-election`."""
    return list(_checked(path, _read(path, lambda text: [*_json_entries(text)]), str))


def read_topics(path: str) -> list[str]:
    """Read the topics in a JSON file for `kafka-reassign-partitions --generate`."""
    listed = _read(path, lambda text: _json_objects(text, "topics", ["topic"]))
    if not all(isinstance(each.get("topic"), str) for each in listed):
        raise ToolError(f"{path}: an entry has no topic")
    return [each["topic"] for each in listed]


def _plan_entries(text: str) -> tuple[list[_Entry], list[_Entry]]:
    plan = _plan(text)
    return list(_json_entries(plan, "replicas")), list(_json_entries(plan, "log_dirs"))


def _plan(text: str) -> str:
    """Extract the JSON reassignment plan from the saved output of `kafka-reassign-partitions`.

    That tool prints the current and the proposed assignment, each below a heading. Return the
    proposed assignment if it is present, or else the current one. If `text` has neither heading,
    return it unchanged.
    """
    for title in _PLAN_TITLES:
        if found := re.search(rf"^{title}\s*(?=\{{)", text, re.MULTILINE):
            sys.stderr.write(f'minikafka: using the plan below "{title}"\n')
            start = found.end()
            return text[start : json.JSONDecoder().raw_decode(text, start)[1]]
    return text


def read_offsets(path: str, group: str | None = None) -> dict[TopicPartition, int]:
    """Read an offset for each partition from a JSON or delimited text file. If the file has a group
    column, only the lines of `group` are used.

    Raises ToolError or OSError if the file is invalid or unreadable.
    """
    groups = _read(path, _offset_entries)
    if groups and groups.keys().isdisjoint((group, None)):
        raise ToolError(
            f"{path}: the file only has offsets of {some_of(sorted(map(str, groups)), 5)}; remove "
            "the group column to use the file for any group"
        )
    entries = [entry for owner in groups if owner in (group, None) for entry in groups[owner]]
    return _checked(path, entries, partial(_whole, "offset", at_least=-1 if group is None else 0))


def read_offsets_by_group(path: str) -> dict[str | None, dict[TopicPartition, int]]:
    """Read the offsets of all groups in a file. Those without a group have the key None."""
    return {
        group: _checked(path, entries, partial(_whole, "offset"))
        for group, entries in _read(path, _offset_entries).items()
    }


def partitions_document(name: str, values: Mapping[TopicPartition, object]) -> dict[str, Any]:
    """Build a JSON document in the format of Kafka's tools, with one entry per partition. Each
    entry stores the partition's value under the key `name`, such as "replicas" or "offset".
    """
    return {
        "version": 1,
        "partitions": [
            {"topic": topic, "partition": partition, name: value}
            for (topic, partition), value in values.items()
        ],
    }


def _read[T](path: str, entries_of: Callable[[str], T]) -> T:
    content = sys.stdin.buffer.read() if path == "-" else Path(path).read_bytes()
    try:
        return entries_of(decode_text(content))
    except json.JSONDecodeError as error:
        raise ToolError(f"{path}: the file must hold exactly one JSON document ({error})") from None
    except (ValueError, csv.Error, RecursionError) as error:
        raise ToolError(f"{path}: {error}") from None


def _checked[T](
    path: str, entries: Iterable[_Entry], parse: Callable[[Any], T]
) -> dict[TopicPartition, T]:
    found: dict[TopicPartition, T] = {}
    for where, topic, partition, raw in entries:
        try:
            if not isinstance(topic, str) or not topic.strip():
                raise ValueError("the topic is missing")
            topic_partition, value = (
                TopicPartition(topic.strip(), _whole("partition", partition)),
                parse(raw),
            )
            if found.setdefault(topic_partition, value) != value:
                raise ValueError(
                    f"{topic}-{partition} is listed twice; the earlier entry has "
                    f"{found[topic_partition]}"
                )
        except ValueError as error:
            raise ToolError(f"{path}: {where}: {error}") from None
    return found


def _json_entries(text: str, name: str = "") -> Iterator[_Entry]:
    listed = _json_objects(text, "partitions", filter(None, ("topic", "partition", name)))
    for number, each in enumerate(listed, 1):
        yield f"entry {number}", each.get("topic"), each.get("partition"), each.get(name)


def _json_objects(text: str, key: str, fields: Iterable[str]) -> list[dict[str, Any]]:
    document = json.loads(text)
    listed = document.get(key) if isinstance(document, dict) else None
    if not isinstance(listed, list) or not all(isinstance(each, dict) for each in listed):
        example = ", ".join(f'"{field}": …' for field in fields)
        raise ValueError(f'expected {{"{key}": [{{{example}}}]}}')
    if str(document.get("version", 1)) != "1":
        raise ValueError(
            f"the file has version {document['version']}, but only version 1 is supported"
        )
    return listed


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def _offset_entries(text: str) -> dict[str | None, list[_Entry]]:
    if text.lstrip().startswith(("{", "[")):
        return {None: list(_json_entries(text, "offset"))}
    delimiters = ",;\t "
    if declared := re.match(r'"?sep=([^\w"\r\n])"?\1*(?=[\r\n])', text):  # Excel's convention
        delimiters, text = declared[1], text[declared.end() :]
    for delimiter in delimiters:
        rows = _rows(text, delimiter)
        if not rows:
            raise ValueError("the file is empty")
        if len(rows[0][1]) >= 3:
            break
    titles = _COLUMNS[-4 if len(rows[0][1]) == 4 else -3 :]
    if set(_COLUMNS[1:]) <= set(header := [cell.lower() for cell in rows[0][1]]):
        titles, rows = header, rows[1:]
    groups: dict[str | None, list[_Entry]] = {}
    for number, cells in rows:
        if not len(titles) >= len(cells) > max(map(titles.index, _COLUMNS[1:])):
            raise ValueError(f"line {number} does not have the columns {','.join(titles)}")
        row = dict(zip(titles, cells, strict=False))
        entry = (f"line {number}", row["topic"], row["partition"], row["offset"])
        groups.setdefault(row.get("group"), []).append(entry)
    return groups


def _rows(text: str, delimiter: str) -> list[tuple[int, list[str]]]:
    """Return the line number and the cells of each line that is neither blank nor a comment."""
    reader = csv.reader(io.StringIO(text, newline=None), delimiter=delimiter, skipinitialspace=True)
    rows = []
    for cells in reader:
        row = [cell.strip() for cell in cells]
        while row and not row[-1]:
            row.pop()
        if row and not (row[0].startswith("#") and len(row) != len(_COLUMNS)):
            rows.append((reader.line_num, row))
    return rows


def _whole(name: str, value: Any, at_least: int = 0) -> int:
    """Parse an integer from a file of replicas or offsets.

    Raises ValueError if the value is less than `at_least` or is not written as a plain integer,
    such as the `1.23E+11` that a spreadsheet produces.
    """
    if not re.fullmatch(r"-?[0-9]{1,18}", str(value)) or int(value) < at_least:
        raise ValueError(f"the {name} must be an integer of at least {at_least}, not {value!r}")
    return int(value)


def _replicas(value: Any) -> list[int]:
    if not isinstance(value, list) or not value:
        raise ValueError("replicas must be a list of broker ids")
    replicas = [_whole("broker", each) for each in value]
    if len(set(replicas)) < len(replicas):
        raise ValueError(f"the replica list {replicas} contains a broker twice")
    return replicas
