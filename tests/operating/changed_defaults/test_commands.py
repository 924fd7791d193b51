"""Tries the rows about the commands on 0.14.0 and on this version."""

import json
import re
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path

import pytest
from harness.brokers.cluster_node import Node
from harness.project_files import ROOT
from operating.changed_defaults.rows import tries

from minikafka_client import NewTopic, ResourceType
from minikafka_client.blocking import Admin, Producer

MIB = 1 << 20


def write_at(node: Node, records: Iterable[tuple[str, bytes]]) -> None:
    """Write each value to the first partition of `orders`, with a time in ISO 8601."""
    with Producer(node.bootstrap, compression=None) as producer:
        for time, value in records:
            time_ms = int(datetime.fromisoformat(time).timestamp() * 1000)
            producer.send("orders", value, partition=0, timestamp_ms=time_ms)


def create_orders(node: Node, partitions: int = 1) -> None:
    with Admin(node.bootstrap) as admin:
        admin.create_topic(NewTopic("orders", partitions, configs={"retention.ms": "-1"}))


def on_day(day: int) -> str:
    return f"2026-01-{day:02}T00:00Z"


@tries("A command that is given a date")
def test_date_with_an_offset(row, old, new, node) -> None:
    old.serve(node)
    create_orders(node)
    times = ["2026-01-30T21:59Z", "2026-01-30T22:00Z", "2026-01-31T01:59Z", "2026-01-31T02:00Z"]
    write_at(node, [(each, each.encode()) for each in times])
    since = "minikafka consume orders -e -o s@"
    (date,) = re.findall("`(.*)`", row.who)
    assert old.run(since + date).split() == times[3:]
    assert date in new.run(since + date, status=2)
    assert new.run(since + row.advises("2026-01-31T00:00+02:00")).split() == times[1:]


@tries("A script that reads with `consume -o e@TIME`")
def test_script_that_resumes_a_time_range(row, old, new, node) -> None:
    def exported(release, start: str = "") -> list[str]:
        return release.run(f"""
            export="minikafka consume orders -p 0 -f %o\\n"
            $export {start} -o e@{on_day(2)} >offsets 2>warnings
            $export -o $(($(tail -1 offsets) + 1)) -o e@{on_day(9)} >>offsets
            cat offsets
        """).split()

    old.serve(node)
    create_orders(node)
    write_at(node, [(on_day(day), b"") for day in (1, 3, 1, 4)])
    assert exported(old) == ["0", "1", "2", "3"]
    assert exported(new) == ["0", "2", "3"]
    for release in (old, new):
        assert exported(release, row.advises("-o 0")) == ["0", "1", "2", "3"]


@tries("Any other export with `consume -o e@TIME`")
@pytest.mark.parametrize(("partitions", "look_ahead_bytes"), [(1, 64 * MIB), (100, MIB)])
def test_late_records(row, old, new, node, partitions: int, look_ahead_bytes: int) -> None:
    def export(release, flags: str = "") -> list[str]:
        command = f"minikafka consume orders -o s@{on_day(2)} -o e@{on_day(4)} {flags}"
        return release.run(command).splitlines()

    def later(count: int) -> list[tuple[str, bytes]]:
        return count * [(on_day(5), bytes(look_ahead_bytes // 100))]

    old.serve(node)
    create_orders(node, partitions)
    write_at(node, [(on_day(3), b"first"), (on_day(1), b"earlier"), *later(95)])
    write_at(node, [(on_day(3), b"late"), *later(105), (on_day(3), b"very-late")])
    assert export(old) == ["first", "earlier"]
    *values, warning = export(new)
    assert values == ["first", "late"]
    assert re.search(r"warning: .*orders.*\(offsets \d+ to 203\)", warning)
    assert export(new, row.advises("--scan-all")) == ["first", "late", "very-late"]


@tries("`consume --filter`")
def test_filter_on_a_name_of_the_record(row, old, new, node) -> None:
    old.serve(node)
    old.run("""echo '{"id": 7}' | minikafka produce orders""")
    consume = "minikafka consume orders -e"
    for name in re.findall(r"`(\w+)`", row.who):
        old.run(f"{consume} --filter '{name} = 0'")
        assert f"write value.{name}" in new.run(f"{consume} --filter '{name} = 0'", status=1)
    assert new.run(f"{consume} {row.advises('-o')} 0 {row.advises('-p')} 0") == '{"id": 7}'
    own_field = f"{consume} --filter '{row.advises('value.timestamp')} = 0'"
    assert "id" not in new.run(f"{own_field} 2>warnings")
    new.run("""echo '{"timestamp": 0}' | minikafka produce orders""")
    for command in (own_field, f"{consume} --filter 'timestamp = 0'"):
        assert new.run(command) == '{"timestamp": 0}'


@tries("`configs alter` on a terminal")
@pytest.mark.parametrize("change", ["retention.ms=1000", "cleanup.policy=compact"])
def test_question_before_a_deletion(row, old, new, node, change: str) -> None:
    def alter(release, topic: str, answer: str, flags: str = "") -> tuple[bool, bool]:
        """Return whether a script on a terminal asks, and whether it changes the config."""
        script = f"minikafka configs alter topic {topic} --set {change} {flags}"
        output = release.run(f"""
            echo order | minikafka produce {topic}
            echo {answer} | python -c 'import pty; pty.spawn(["sh", "-c", "{script}"])'
        """)
        key, value = change.split("=")
        with Admin(node.bootstrap) as admin:
            configs = admin.describe_configs(ResourceType.TOPIC, topic)
        return "[y/N]" in output, configs[key].value == value

    old.serve(node)
    assert alter(old, "old", "n") == (False, True)
    assert alter(new, "declined", "n") == (True, False)
    assert alter(new, "confirmed", "y") == (True, True)
    assert alter(new, "scripted", "n", row.advises("--yes")) == (False, True)


@tries("A group's `consume` into a pipe")
def test_records_in_a_pipe(row, old, new, node) -> None:
    def consume(group: str) -> str:
        return f"minikafka consume orders -e --group {group}"

    def read_with(release, group: str, statement: str) -> tuple[str, list[str]]:
        """Run `statement` once the pipe has data. Return its output, and that of the next run."""
        output = release.python(f"""
            import select, time
            from subprocess import DEVNULL, PIPE, Popen

            started = time.monotonic()
            with Popen("{consume(group)}".split(), stdout=PIPE, stderr=DEVNULL) as command:
                select.select([command.stdout], [], [])
                {statement}
        """)
        return output, release.run(consume(group)).split()

    old.serve(node)
    old.run("echo order | minikafka produce orders")
    assert read_with(old, "old", "pass") == ("", [])
    assert read_with(new, "exiting", "pass") == ("", ["order"])
    waiting = "print(command.wait(), time.monotonic() - started > 10, command.stdout.read())"
    assert read_with(new, "waiting", waiting) == (r"0 True b'order\n'", [])
    assert read_with(new, "reading", "print(command.communicate()[0])") == (r"b'order\n'", [])
    assert new.run(f"{consume('file')} >file; cat file; {consume('file')}") == "order"


@tries("A copy of keyed records")
def test_copy_with_another_partition_count(row, old, new, node) -> None:
    def copy(topic: str, flags: str = "", through: str = "") -> str:
        return f"""
            minikafka topics create {topic} -p 3 >/dev/null
            minikafka consume orders -e --json >lines
            cat lines | {through} minikafka produce {topic} --json --copy {flags}
        """

    def splits_keys(topic: str) -> bool:
        """Update each key, and return whether one of them is then in two partitions."""
        lines = new.run(f"""
            seq -f %g:update 20 | minikafka produce {topic} -K :
            minikafka consume {topic} -e -f '%k:%p\\n'
        """).split()
        assert len(lines) == 40
        return len(set(lines)) > 20

    old.serve(node)
    old.run("minikafka topics create orders -p 2")
    old.run("seq -f %g:order 20 | minikafka produce orders -K :")
    old.run(copy("old"))
    assert row.is_seen_in(new.run(copy("refused"), status=1))
    new.run(copy("kept", row.advises("--keep-partitions")))
    (removal,) = re.findall("`(sed .*?)`", (ROOT / "docs/reference/cli.md").read_text())
    new.run(copy("moved", through=removal))
    assert list(map(splits_keys, ("old", "kept", "moved"))) == [True, True, False]


@tries("`produce` with lines that start with a byte order mark")
def test_byte_order_mark(row, old, new, node, tmp_path: Path) -> None:
    def stored(release, topic: str, data: bytes, flags: str = "") -> bytes:
        (tmp_path / "input").write_bytes(data)
        release.run(f"""
            minikafka produce {topic} {flags} <input
            minikafka consume {topic} -e >output
        """)
        return (tmp_path / "output").read_bytes()

    old.serve(node)
    for encoding in ("utf-8", "utf-16-be"):
        data = "\ufeffcafé\r\ntea\r\n".encode(encoding)
        assert stored(old, f"old-{encoding}", data) == data
        assert stored(new, f"new-{encoding}", data) == "café\ntea\n".encode()
    binary = b"\xff\xfe\x00\x00\x01\n"
    assert stored(old, "old-binary", binary) == binary
    assert "starts like UTF-16" in new.run("minikafka produce refused <input", status=1)
    line = json.loads(old.run("minikafka consume old-binary -e --json"))
    del line["topic"]
    for name, release in (("prepared", old), ("upgraded", new)):
        assert stored(release, name, json.dumps(line).encode(), row.advises("--json")) == binary
