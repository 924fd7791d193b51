"""Tries the rows about the commands and the drill on 0.13.0 and on this version."""

import json
import re
from collections import Counter
from pathlib import Path
from zlib import crc32

from harness.brokers.broker import free_port_for_up
from harness.schemas.registry_process import RunningRegistry
from operating.changed_defaults.rows import tries


@tries("A repeated `consume -e")
def test_export_after_deleted_records(row, old, new, node) -> None:
    def export(group: str) -> str:
        return f"minikafka consume orders -e -o beginning --group {group}"

    old.serve(node)
    old.run("echo read | minikafka produce orders")
    for group in ("old", "new", "accepting"):
        assert old.run(export(group)) == "read"
    old.run("printf 'deleted\\nkept\\n' | minikafka produce orders")
    old.run("minikafka topics delete-records orders --before 2 --yes")
    assert "kept" in old.run(export("old")).splitlines()
    assert "kept" in new.run(export("new"), status=1).splitlines()
    flag = row.advises("-X auto.offset.reset=earliest")
    assert "kept" in new.run(f"{export('accepting')} {flag}").splitlines()


@tries("`consume` on a terminal")
def test_control_characters(row, old, new, node) -> None:
    def on_terminal(command: str) -> str:
        return f"""python -c 'import pty; pty.spawn(["sh", "-c", "{command}"])'"""

    old.serve(node)
    old.run(r"printf '\033[31mred\n' | minikafka produce orders")
    consume = "minikafka consume orders -e"
    assert "\x1b[31mred" in old.run(on_terminal(consume))
    assert r"\x1b[31mred" in new.run(on_terminal(consume))
    assert "\x1b[31mred" in new.run(on_terminal(f"{consume} | cat"))


@tries("`produce TOPIC` with lines")
def test_lines_for_another_topic(row, old, new, node) -> None:
    def counts() -> list[int]:
        return [len(new.run(f"minikafka consume {name} -e").split()) for name in ("source", "copy")]

    old.serve(node)
    old.run("echo order | minikafka produce source; minikafka topics create copy")
    old.run("minikafka consume source -e --json >lines")
    old.run("minikafka produce copy --json <lines")
    assert counts() == [2, 0]
    assert row.is_seen_in(new.run("minikafka produce copy --json <lines", status=1))
    formatted = r"echo source order | minikafka produce copy -f '%t %s\n'"
    assert row.is_seen_in(new.run(formatted, status=1))
    new.run(f"minikafka produce copy --json {row.advises('--copy')} <lines")
    assert counts() == [2, 1]
    new.run("minikafka produce --json <lines")
    assert counts() == [3, 1]


@tries("A serializer, `produce` or the console")
def test_field_that_must_be_encrypted(row, old, new, node, tmp_path: Path) -> None:
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
    old.serve(node)
    with RunningRegistry(node.bootstrap, tmp_path / "registry.log") as registry:
        registry.register("cards-value", {"schema": '"string"', "ruleSet": {"domainRules": [rule]}})
        produce = f"""echo '"secret"' | minikafka produce cards --schema-registry {registry.url}"""
        old.run(produce)
        assert row.is_seen_in(new.run(produce, status=1))
    new.run("minikafka consume cards -e --json | minikafka produce copy --json --copy")
    for topic in ("cards", "copy"):
        assert new.run(f"minikafka consume {topic} -e | grep -ac secret") == "1"


@tries("`produce` with an integer")
def test_integer_for_a_float(row, old, new, node, tmp_path: Path) -> None:
    old.serve(node)
    with RunningRegistry(node.bootstrap, tmp_path / "registry.log") as registry:
        registry.register("sums-value", {"schema": '"float"'})
        options = f"sums --schema-registry {registry.url}"
        old.run(f"echo 123456790 | minikafka produce {options}")
        assert row.is_seen_in(new.run(f"echo 123456790 | minikafka produce {options}", status=1))
        new.run(f"echo {row.advises('123456790.0')} | minikafka produce {options}")
        assert new.run(f"minikafka consume {options} -e").split() == ["123456790.0"] * 2


@tries("`dead-letters resend` to a topic")
def test_resending_to_a_compacted_topic(row, old, new, node) -> None:
    old.serve(node)
    old.run("minikafka topics create prices -c cleanup.policy=compact")
    old.run("echo apple:1 | minikafka produce dead -K : -H dead-letter.topic=prices")
    resend = "minikafka dead-letters resend dead --all --yes"
    old.run(resend)
    assert row.is_seen_in(new.run(resend, status=1))
    new.run(f"{resend} {row.advises('--origin TOPIC --to TOPIC').replace('TOPIC', 'prices')}")
    assert new.run("minikafka consume prices -e").split() == ["1", "1"]


@tries("A command that uses `MINIKAFKA_SCHEMA_REGISTRY`")
def test_registry_of_a_test_cluster(row, old, new, node, tmp_path: Path) -> None:
    def subjects_in_drill(release, flags: str = "") -> str:
        """Only the command of `--reset` matters, so the service exits at once."""
        release.run(f"""
            MINIKAFKA_SCHEMA_REGISTRY={registry.url} minikafka drill orders --group billing \\
              --record {{n}} --results-command true --only calm \\
              --reset 'minikafka schemas list {flags} >subjects 2>&1' -- false || :
        """)
        return (tmp_path / "subjects").read_text()

    old.serve(node)
    own = row.advises("--schema-registry {registry}")
    with RunningRegistry(node.bootstrap, tmp_path / "registry.log") as registry:
        registry.register("production", {"schema": '"string"'})
        assert "production" in subjects_in_drill(old)
        assert row.is_seen_in(subjects_in_drill(new))
        assert "production" in subjects_in_drill(new, f"--schema-registry {registry.url}")
        output = subjects_in_drill(new, f"--json {own}")
        assert json.loads(output) == []

    # In a network of its own, the default address cannot be a real registry.
    isolated = "unshare --net --map-root-user sh -c 'ip link set lo up; {}'"
    listing = "minikafka up --brokers 1 -- minikafka schemas list --json"
    assert "localhost:8081" in old.run(isolated.format(listing), status=1)
    assert row.is_seen_in(new.run(isolated.format(listing), status=2))
    assert "[]" in new.run(isolated.format(f"{listing} {own}"))


@tries("A drill with `outages=`")
def test_incidents_of_outages(row, old, new, tmp_path: Path) -> None:
    def is_started(release, options: str = "") -> bool:
        (tmp_path / "test_drill.py").write_text(
            "from contextlib import nullcontext\n"
            "def test_it(kafka_drill):\n"
            "    kafka_drill(['touch', 'started'], 'orders', group='billing', record=int,\n"
            f"        results=list, outages=[nullcontext], {options})\n"
        )
        release.run("rm -f started; pytest test_drill.py -k stop_in_dependency_down || :")
        return (tmp_path / "started").exists()

    assert (is_started(old), is_started(new)) == (False, True)
    assert not is_started(new, row.advises('skip=["stop_in_dependency_down"]'))


@tries("`python -m minikafka.sim`")
def test_durability_of_the_simulation(row, old, new) -> None:
    def digest(release, flags: str = "") -> list[str]:
        output = release.run(f"python -m minikafka.sim --workload records --seed 1 {flags}")
        return re.findall(r"digest (\w+)", output)

    flag = row.advises("--durability page-cache")
    assert digest(old) == digest(old, flag)
    assert digest(new) == digest(new, "--durability fsync") != digest(new, flag)


@tries("`produce` with a `partitioner`")
def test_partitioner_in_a_file(row, old, new, node, tmp_path: Path) -> None:
    (tmp_path / "kcat.conf").write_text("partitioner=consistent_random\n")
    produce = "echo apple:1 | minikafka produce orders -K : -F kcat.conf"
    old.serve(node, {"num.partitions": "10"})
    assert "is ignored" in old.run(produce)
    assert row.is_seen_in(new.run(produce, status=2))
    for name in ("murmur2_random", "consistent_random"):
        new.run(f"{produce} {row.advises(f'-X partitioner={name}')}")
    partitions = Counter(new.run(r"minikafka consume orders -e -f '%p\n'").split())
    assert (partitions.pop(str(crc32(b"apple") % 10)), list(partitions.values())) == (1, [2])


@tries("A restart of `up`")
def test_omitted_override(row, old, new) -> None:
    def assert_starts(release, flags: str = "") -> None:
        started = release.start(f"{up} {flags}")
        started.expect("...Press Ctrl-C to stop...")
        assert started.stop() == 0

    up = f"exec minikafka up --brokers 1 --data cluster --port {free_port_for_up()}"
    keeping = "--override log.retention.ms=-1"
    for flags in (keeping, "", keeping):
        assert_starts(old, flags)
    assert row.is_seen_in(new.run(up, status=2))
    for flags in (keeping, row.advises("--override log.retention.ms=604800000"), ""):
        assert_starts(new, flags)
