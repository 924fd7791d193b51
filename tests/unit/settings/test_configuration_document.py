"""docs/reference/configuration.md is current, and lists every key that is declared or read."""

import re
from collections.abc import Iterable
from pathlib import Path

import pytest

from minikafka.server.node.configuration import load
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.document import configuration_document
from minikafka.server.settings.keys.accepted import accepted_settings
from minikafka.server.settings.resources import client_metrics_settings, group_settings
from minikafka.server.settings.topic import TopicSettings

ROOT = Path(__file__).parents[3]
DOCUMENT = ROOT / "docs" / "reference" / "configuration.md"

# The ways in which the server looks up a setting by its name instead of by its attribute.
LOOKUPS = (
    r'(?:\.value|\.own_text|originals\.get)\(\s*"([a-z]+(?:\.[a-z0-9]+)+)"',
    r'\.(?:of_listener|number)\([^()"]*"([a-z]+(?:\.[a-z0-9]+)+)"',
    r'"([a-z]+(?:\.[a-z0-9]+)+)" (?:not )?in [\w.]*originals',
    r'originals\["([a-z]+(?:\.[a-z0-9]+)+)"\]',
)


def listed_keys(heading: str | None = None) -> list[str]:
    """Return the keys of the rows and lists under a second-level heading, or on the whole page."""
    text = configuration_document()
    if heading is not None:
        text = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    unused = "".join(re.findall(r"(?s)Keys without an effect: .*?`\.", text))
    return re.findall(r"(?m)^\| `([^`]+)` \|", text) + re.findall(r"`([^`]+)`", unused)


def test_document_is_up_to_date() -> None:
    """If this fails, run `python -m minikafka.settings > docs/reference/configuration.md`."""
    assert DOCUMENT.read_text(encoding="utf-8") == configuration_document()


@pytest.mark.parametrize(
    ("heading", "declared"),
    [
        ("Broker settings", [*BrokerSettings.declarations, *accepted_settings()]),
        ("Topic settings", TopicSettings.declarations),
        ("Group settings", group_settings()),
        ("Client metrics settings", client_metrics_settings()),
    ],
    ids=["broker", "topic", "group", "client-metrics"],
)
def test_every_declared_key_is_listed_once(heading: str, declared: Iterable[str]) -> None:
    assert sorted(listed_keys(heading)) == sorted(declared)


def test_every_key_that_the_server_looks_up_by_name_is_listed() -> None:
    read = {
        key
        for path in (ROOT / "minikafka" / "server").rglob("*.py")
        for lookup in LOOKUPS
        for key in re.findall(lookup, path.read_text(encoding="utf-8"))
    }
    assert {"replica.fetch.max.bytes", "share.delivery.count.limit"} <= read
    assert read - set(listed_keys()) == set()


def test_every_config_provider_key_is_listed() -> None:
    source = (ROOT / "minikafka/server/node/config_providers.py").read_text(encoding="utf-8")
    parameters = set(re.findall(r'f"\{\w+\}([a-z]+(?:\.[a-z]+)+)"', source))
    assert parameters
    read = {f"config.providers.NAME.param.{name}" for name in parameters}
    assert {"config.providers.NAME.class", *read} <= set(listed_keys())


def test_only_environment_variables_that_resemble_a_key_cause_a_warning() -> None:
    """The examples are those of the section on unknown keys."""
    names = ("KAFKA_NUM_PARTITION", "KAFKA_PORT", "KAFKA_ZOOKEEPER_CONNECT")
    loaded = load({"no.such.key": "1"}, environ=dict.fromkeys(names, "1"))
    assert dict(loaded.unknown) == {"no.such.key": None, "KAFKA_NUM_PARTITION": "num.partitions"}
