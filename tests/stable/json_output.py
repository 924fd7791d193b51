"""Derives the keys of the commands' JSON output.

Most commands run against the scene, which gives each key with its place in the document. For those
that need minutes or a broken cluster, the keys come from the source that builds their documents.
"""

import ast
import inspect
import json
import shlex
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import fields
from pathlib import Path
from textwrap import dedent
from typing import Any

from harness.tools.commands import PATIENT, captured
from harness.waiting import WaitTimedOut, wait_until

from minikafka.cli.commands.bench import benchmark
from minikafka.cli.commands.cluster import membership
from minikafka.cli.commands.drill import command as drill
from minikafka.cli.commands.dump_log import command as dump_log
from minikafka.cli.commands.dump_log import damage, decoders, indexes, segments
from minikafka.cli.commands.dump_log import entries as log_entries
from minikafka.cli.commands.storage import repair
from minikafka.cli.commands.transactions import command as transactions
from minikafka.cli.commands.up import with_faults
from minikafka.cli.exits import USAGE
from minikafka.cli.main import main
from minikafka.server.node import banner, log_output
from minikafka.testing import Cluster
from minikafka.testing.http_api import HttpApi
from minikafka_client import TopicPartition, blocking
from stable.record import Entry, entries
from stable.scene import GROUPS, log_directory

_MAPS = ("configs", "quotas", "topics", "brokers", "listeners", "metrics", "properties")
"""If one of these is an object, its keys are data."""
_READING = ("describe", "doctor", "lag", "list", "log-dirs", "moves", "offsets", "sizes")
_SOURCES: dict[str, tuple[Any, ...]] = {
    "minikafka bench": (benchmark.run_benchmark,),
    "minikafka cluster add-voter": (membership.add_voter,),
    "minikafka cluster remove-voter": (membership.remove_voter,),
    "minikafka cluster unregister-controller": (membership.unregister_controller,),
    "minikafka dump-log": (
        dump_log.run,
        decoders._coordinator,
        damage,
        log_entries,
        indexes,
        segments,
    ),
    "minikafka storage repair": (repair,),
    "minikafka transactions find-hanging": (transactions._find_hanging,),
    "minikafka up": (with_faults.run_with_faults, with_faults._serve, HttpApi.describe),
    "minikafka-broker": (banner.ready_line,),
    "minikafka-broker --log-format": (log_output.JsonFormatter,),
}
"""The commands that do not run here, each with the functions or modules that build its JSON."""
_SCRIPT = f"""
    consume dead -n 1 -o beginning
    dead-letters list dead
    dead-letters resend dead --all --dry-run
    topics create prices --replica-assignment 1:2
    topics list
    topics describe orders --offsets
    topics offsets orders
    topics sizes orders
    topics delete-records orders --partition 0 --before 2 --yes
    groups list
    groups describe {" ".join(GROUPS)}
    groups lag
    groups export-offsets former
    groups reset-offsets former --topic orders --to-earliest
    groups delete-offsets former --topic orders
    transactions list
    transactions describe paying
    transactions abort dead 0 --start-offset 1
    configs list
    configs alter topic orders --set retention.ms=86400000 --yes
    configs describe topic orders --all --docs
    cluster health
    cluster features
    cluster quorum
    cluster log-dirs
    cluster api-versions
    cluster retire 3 --dry-run --allow-fewer-replicas
    acls add --allow-principal User:shop --operation read --topic orders
    acls list
    acls remove --allow-principal User:shop --operation read --topic orders --force
    users set shop --password-file {{password}}
    users list
    users delete shop
    quotas alter --user shop --client-id till --set producer_byte_rate=1000000
    quotas alter --ip 192.0.2.1 --set connection_creation_rate=100
    quotas describe
    doctor --watch 0
    topics alter prices --partitions 2 --yes
    schemas register orders-value {{schema}}
    schemas register baskets-value {{basket}} --type avro --reference Order=orders-value:1
    schemas list orders-value
    schemas show baskets-value
    schemas check orders-value {{schema}}
    schemas compatibility orders-value
    schemas delete baskets-value --yes
    groups delete former --yes
    topics delete dead --yes
"""
_FILES = {
    "password": "secret",
    "schema": '{"type": "record", "name": "Order", "fields": []}',
    "basket": '{"type": "array", "items": "Order"}',
}


def key_paths(document: object, path: str = "") -> Iterator[str]:
    """Yield the path of each key in jq's notation, such as `.[].partitions[].leader`."""
    if isinstance(document, list):
        for each in document:
            yield from key_paths(each, f"{path or '.'}[]")
    elif isinstance(document, dict) and path.rpartition(".")[2] not in _MAPS:
        for key, value in document.items():
            yield f"{path}.{key}"
            yield from key_paths(value, f"{path}.{key}")


def keys_in_source() -> set[Entry]:
    keys = {name: set(_literal_keys(parts)) for name, parts in _SOURCES.items()}
    keys["minikafka bench"] |= {each.name for each in fields(benchmark.LoadResult)}
    keys["minikafka drill"] = set(drill.JSON_KEYS)
    return {e for name in keys for e in entries(f"json {name}", (f"key {k}" for k in keys[name]))}


def _literal_keys(parts: tuple[Any, ...]) -> Iterator[str]:
    """Yield the keys of the dictionaries in functions or modules, and of their tuples `names`."""
    for node in (
        each for part in parts for each in ast.walk(ast.parse(dedent(inspect.getsource(part))))
    ):
        match node:
            case ast.Dict(keys=keys) | ast.Assign([ast.Name("names")], ast.Tuple(keys)):
                yield from (str(key.value) for key in keys if isinstance(key, ast.Constant))
            case ast.Subscript(slice=ast.Constant(str(key)), ctx=ast.Store()):
                yield key


class _Session:
    """Runs commands with `--json`, and collects their keys in `found`."""

    def __init__(self, kafka: Cluster, awaited: Collection[Entry]) -> None:
        self._kafka = kafka
        self._awaited = awaited
        self.found: set[Entry] = set()

    def run(self, line: str) -> None:
        """Repeat a command until it prints something, because a broker can lag behind a change.

        A command that only reads is repeated until it has shown its awaited keys.
        """
        tool, *words = shlex.split(line)
        command = tool if tool in ("consume", "doctor") else f"{tool} {words[0]}"
        name = f"json minikafka {command}"
        only_reads = command.split()[-1] in _READING
        awaited = {each for each in self._awaited if each.name == name and only_reads}
        if tool == "schemas":
            words += ["--schema-registry", str(self._kafka.registry_url)]
        elif tool != "storage":
            words += ["-b", self._kafka.addresses[1], *PATIENT]

        def attempt() -> bool:
            done = captured(lambda: main([tool, *words, "--json"]))
            assert done.code != USAGE, done.err
            if document := json.loads(done.out or "null"):
                self.found |= entries(name, key_paths(document))
            return bool(document) and awaited <= self.found

        with suppress(WaitTimedOut):  # The comparison names what is missing.
            wait_until(attempt, interval_s=0.1)


def keys_in_output(kafka: Cluster, folder: Path, awaited: Collection[Entry]) -> set[Entry]:
    """Run the commands against the scene. They change it, and stop its third node."""
    session = _Session(kafka, awaited)
    for name, content in _FILES.items():
        (folder / name).write_text(content)
    paths = {name: shlex.quote(str(folder / name)) for name in _FILES}
    for line in _SCRIPT.format(**paths).strip().splitlines():
        session.run(line)
    settings = folder / "server.properties"
    settings.write_text(f"log.dirs={log_directory(kafka, 1).as_posix()}\n")
    session.run(f"storage info -c {shlex.quote(str(settings))}")
    _move_replicas(session, kafka, folder)
    return session.found


def _move_replicas(session: _Session, kafka: Cluster, folder: Path) -> None:
    move = {"topic": "prices", "partition": 0, "replicas": [2, 1]}
    (folder / "plan").write_text(json.dumps({"version": 1, "partitions": [move]}))
    plan = shlex.quote(str(folder / "plan"))
    session.run(f"partitions reassign --reassignment-json-file {plan} --execute --yes")
    session.run("partitions elect prices")
    # A move to a stopped broker stays in progress. Closing the cluster ends the fault.
    kafka.faults.stop(3)
    with blocking.Admin(kafka.addresses[1]) as admin:
        admin.alter_partition_reassignments({TopicPartition("prices", 0): [2, 3]})
    session.run("cluster describe")
    session.run("partitions moves")
    session.run("partitions cancel prices")
