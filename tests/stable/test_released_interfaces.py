"""Checks that the product still offers what the last release did, and that the check can fail."""

import inspect
import re
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Literal

import pytest
from harness.project_files import ROOT
from operating.test_earlier_releases import RELEASES

from minikafka.cli.commands.start_container import registry
from minikafka.cli.commands.topics import arguments as topics
from minikafka.doctor.for_kafka.risks import TEXTS
from minikafka.experiments import catalogue
from minikafka.registry.api import routes
from minikafka.scripts import topics as kafka_topics
from minikafka.server.settings.topic import TopicSettings
from minikafka.testing import Cluster, placeholders, plugin
from minikafka.testing.drill import verdicts
from minikafka.testing.drill.incidents import INCIDENTS
from minikafka.testing.drill.plan import Plan
from minikafka_client import Admin, ConnectionOptions, Producer, ShareConsumer, serializers
from minikafka_client.options import aliases
from minikafka_client.schema_registry.writing import SerializerOptions
from minikafka_client.service import dead_letters
from stable import declarations, python_api, record
from stable.command_lines import command_lines
from stable.present import DECLARED, observed
from stable.record import Entry, breaks, entries
from stable.variables import defined_twice, product_source, variables
from stable.words import words


@pytest.mark.skipif(sys.platform != "linux", reason="some metrics exist only on Linux")
def test_released_interfaces_have_only_gained_optional_parts(tmp_path):
    released = record.read()
    present = observed(tmp_path, released).union(*map(unchanged, DECLARED))
    broken = breaks(released, present)
    assert not broken, "\n".join([*broken, "See RELEASING.md#changing-a-stable-interface."])


def test_lines_leave_the_record_only_with_an_upgrade_step():
    release = RELEASES[-1]
    command = ["git", "show", f"{release}:tests/stable/released.txt"]
    released = record.parse(subprocess.check_output(command, cwd=ROOT, encoding="utf-8"))
    # One step covers all of these.
    released = {each for each in released if not each.name.startswith("route console ")}
    since = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").partition(f"Commit `{release}`")[0]
    steps = "".join(re.findall(r"(?s)### Upgrading to .*", since))
    missing = record.unannounced(released, record.read(), steps)
    assert missing == [], 'name these below "Upgrading to" in CHANGELOG.md'


def test_a_removal_without_an_upgrade_step_is_noticed():
    kept = entries("command c", ["optional --all"])
    released = kept | entries("command c", ["optional --old VALUE"])
    released |= entries("python m.Gone", ["attribute size"]) | entries("python m.Gone.close")
    assert record.unannounced(released, kept, "Use `--all`.") == [
        "command c: optional --old VALUE",
        "python m.Gone",
    ]
    assert record.unannounced(released, kept, "`--old` and `Gone` are removed.") == []


@pytest.mark.parametrize("lost", ["optional --all", "required topic", "attribute size"])
def test_a_longer_word_is_no_upgrade_step(lost):
    steps = "Pass `--all-groups`, `dead_letter_topic` and `sizes`."
    assert record.unannounced(entries("f", [lost]), entries("f"), steps) == [f"f: {lost}"]


def test_an_argument_that_has_become_optional_needs_no_upgrade_step():
    assert record.unannounced(entries("f", ["required a"]), entries("f", ["optional a"]), "") == []


def test_record_is_sorted():
    assert record.RECORD.read_text(encoding="utf-8") == record.text_of(record.read())


@cache
def unchanged(derive):
    return derive()


def planted_breaks(derive, plant):
    before = unchanged(derive) & record.read()
    with pytest.MonkeyPatch.context() as patch:
        plant(patch)
        return breaks(before, derive())


def test_python_api_notices_removed_names_and_required_arguments():
    async def send(self, topic, *, value, key=None, headers=None, partition=None, new=None): ...

    async def list_topics(self, *, timeout_ms, cluster): ...

    def plant(patch):
        patch.setattr(Producer, "send", send)
        patch.setattr(Admin, "list_topics", list_topics)
        patch.delattr(Cluster, "advance")
        patch.delattr(serializers, "SerializationContext")
        patch.delitem(ConnectionOptions.__annotations__, "client_id")

    assert set(planted_breaks(python_api.python_api, plant)) >= {
        "removed: python minikafka.testing.Cluster.advance",
        "removed: python minikafka_client.serializers.SerializationContext",
        "removed: python minikafka_client.ConnectionOptions: optional client_id",
        "removed: python minikafka_client.Producer.send: optional timestamp_ms",
        "removed: python minikafka_client.Producer.send: position 2 value",
        "removed: python minikafka_client.Admin.list_topics: optional timeout_ms",
        "new: python minikafka_client.Admin.list_topics: required cluster",
    }


def test_command_lines_notice_removed_and_required_flags():
    def changed_parser(usual=topics.parser):
        parser = usual()
        actions = parser._subparsers._group_actions[0].choices
        del actions["sizes"]
        actions["alter"].add_argument("--why", required=True)
        actions["alter"].add_argument("--quietly", action="store_true")
        return parser

    def plant(patch):
        patch.setattr(topics, "parser", changed_parser)
        patch.delitem(kafka_topics.SYNTAX.options, "if-exists")

    assert planted_breaks(command_lines, plant) == [
        "removed: command kafka-topics: optional --if-exists",
        "removed: command minikafka topics sizes",
        "new: command minikafka topics alter: required --why VALUE",
    ]


def test_each_variable_has_one_definition():
    assert not defined_twice(product_source())
    assert defined_twice("get('MINIKAFKA_A') or get(\"MINIKAFKA_A\")") == {"MINIKAFKA_A"}


def renamed_in_files(old):
    """Return a plant that renames a word in each file that the check reads."""

    def read_text(path, *, encoding, usual=Path.read_text):
        return usual(path, encoding=encoding).replace(old, f"{old}2")

    return lambda patch: patch.setattr(Path, "read_text", read_text)


def replaced(owner, name, value):
    return lambda patch: patch.setattr(owner, name, value)


PLANTS = {
    "variable MINIKAFKA_COMMAND_CONFIG": (variables, renamed_in_files("MINIKAFKA_COMMAND_CONFIG")),
    "word alert KafkaDiskFull": (words, renamed_in_files("KafkaDiskFull")),
    "word dead-letter header dead-letter.topic": (
        words,
        replaced(dead_letters, "_HEADER_PREFIX", "failed."),
    ),
    "word drill incident new_partition": (
        words,
        lambda patch: patch.delitem(INCIDENTS, "new_partition"),
    ),
    "word drill kind overcommitted": (words, replaced(verdicts, "FailureKind", Literal["lost"])),
    "word experiment null-keys": (words, replaced(catalogue, "EXPERIMENTS", ())),
    "word placeholder {host}": (words, replaced(placeholders, "ADDRESS_PARTS", ("hostname",))),
    "python minikafka.records.record.decode_records": (
        python_api.python_api,
        lambda patch: patch.delattr("minikafka.records.record.decode_records"),
    ),
    "python minikafka_client.ShareConsumer: value acquire_mode batch_optimized": (
        python_api.python_api,
        lambda patch: patch.setitem(
            inspect.unwrap(ShareConsumer.__init__).__annotations__,
            "acquire_mode",
            'Literal["batch"]',
        ),
    ),
    "python minikafka_client.Producer: value partitioner consistent_random": (
        python_api.python_api,
        replaced(sys.modules[Producer.__module__], "PartitionerName", Literal["murmur2_random"]),
    ),
    "fixture kafka_drill call: optional once": (
        python_api.pytest_plugin,
        lambda patch: patch.setattr(Plan, "__init__", lambda self, command, topic: None),
    ),
    "python minikafka_client.schema_registry.avro.AvroSerializer: optional use_latest_version": (
        python_api.python_api,
        lambda patch: patch.delitem(SerializerOptions.__annotations__, "use_latest_version"),
    ),
    "fixture kafka_topic": (python_api.pytest_plugin, lambda p: p.delattr(plugin, "kafka_topic")),
    "pytest flag --minikafka-port": (
        python_api.pytest_plugin,
        lambda patch: patch.delitem(plugin._OPTIONS, "port"),
    ),
    "setting topic segment.ms": (
        declarations.settings,
        lambda patch: patch.delitem(TopicSettings.declarations, "segment.ms"),
    ),
    "client option sdk bootstrap_servers": (
        declarations.client_options,
        lambda patch: patch.delitem(aliases.RENAMED, "bootstrap_servers"),
    ),
    "doctor code kafka-revocation": (
        declarations.doctor_codes,
        lambda patch: patch.delitem(TEXTS, "revocation"),
    ),
    "route registry GET /schemas/ids/*": (
        declarations.registry_routes,
        lambda patch: patch.setattr(routes, "ROUTES", routes.ROUTES[1:]),
    ),
    "variable SCHEMA_REGISTRY_LISTENERS": (
        variables,
        lambda patch: patch.setattr(registry, "_LISTENERS", "REGISTRY_LISTENERS"),
    ),
}


@pytest.mark.parametrize("name", PLANTS)
def test_removed_name_is_noticed(name):
    assert f"removed: {name}" in planted_breaks(*PLANTS[name])


def test_renewal_replaces_the_record_unless_a_line_is_lost(tmp_path):
    path, first = tmp_path / "record", entries("python f", ["required a"])
    path.write_text(record.text_of(first))
    second = entries("python f", ["optional a", "optional b"]) | entries("python g", ["required c"])
    assert record.renew(second, path) == 4
    without_b = second - {Entry("python f", "optional b")}
    with_a_required_again = second - {Entry("python f", "optional a")} | first
    for present in (without_b, with_a_required_again):
        with pytest.raises(ValueError, match="removed: python f: optional"):
            record.renew(present, path)
    assert record.read(path) == second
