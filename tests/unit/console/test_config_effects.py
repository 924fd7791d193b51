"""Tests what the console's preview says about a change of a topic's config."""

import pytest

from minikafka.console.arguments import Arguments
from minikafka.operations.config_effects import effects
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.topic import TopicSettings


@pytest.mark.parametrize(
    ("policy", "key", "value", "words", "deletes"),
    [
        ("compact", "retention.ms", "1000", "without a key", True),
        ("compact", "retention.ms", "9000", "no further records", False),
        ("compact", "retention.bytes", "1", "no effect", False),
        ("", "retention.ms", "1000", "no effect", False),
        ("", "retention.bytes", "1", "no effect", False),
        ("delete", "min.compaction.lag.ms", "1", "no effect", False),
        ("delete", "local.retention.ms", "1", "tiered storage", False),
        ("compact, delete", "retention.ms", "1000", "timestamps older", True),
        ("delete", "retention.ms", "9000", "no further records", False),
        ("delete", "retention.ms", "-1", "not be deleted for their age", False),
        ("delete", "retention.ms", None, "default is unknown", True),
        ("delete", "retention.bytes", "9000", "beyond that size", True),
        ("delete", "cleanup.policy", "compact", "every record without a key", True),
        ("compact", "cleanup.policy", "delete", "beyond retention.ms=5000 can be", True),
        ("compact,delete", "cleanup.policy", "compact", "no longer apply", False),
    ],
)
def test_effect(policy, key, value, words, deletes):
    now = {"cleanup.policy": policy, "retention.ms": "5000", "retention.bytes": "-1"}
    found = list(effects(now, key, value))
    assert words in " ".join(each.text for each in found)
    assert any(each.deletes for each in found) == deletes


@pytest.mark.parametrize("own", [{}, {"retention.ms": "604800000"}], ids=["inherited", "own"])
@pytest.mark.parametrize("default_ms", ["604800000", "5000"])
@pytest.mark.parametrize("policy", ["delete", "compact,delete"])
@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("retention.ms", "904800000"),
        ("retention.bytes", "1"),
        ("cleanup.policy", "compact,delete"),
        ("cleanup.policy", "delete"),
    ],
)
def test_imports_are_named_if_the_broker_stops_keeping_them(own, default_ms, policy, key, value):
    broker = BrokerSettings.parse({"log.retention.ms": default_ms})
    own = own | {"cleanup.policy": policy}
    before, after = (TopicSettings.resolve(each, broker) for each in (own, own | {key: value}))
    now = {"retention.ms": default_ms, "retention.bytes": "-1"} | own
    is_named = any("Imported" in each.text for each in effects(now, key, value))
    assert is_named == (before.keeps_imports and not after.keeps_imports)


@pytest.mark.parametrize("key", ["retention.ms", "cleanup.policy"])
@pytest.mark.parametrize("value", ["-", "-5", "1e3", "compac", "9" * 5000], ids=len)
def test_an_invalid_value_promises_nothing(key, value):
    now = {"cleanup.policy": "delete", "retention.ms": "5000"}
    assert not list(effects(now, key, value))


@pytest.mark.parametrize(
    ("given", "time_ms"),
    [(1_767_225_600, 1_767_225_600_000), ("002678400000", 2_678_400_000), ("-2678400000", 0)],
)
def test_time_is_in_seconds_only_with_nine_or_ten_digits(given, time_ms):
    assert Arguments({"time": given}).timestamp_ms("time") == time_ms
