"""Tests the grammar of durations, and the sizes and lists in the messages of all tools."""

import pytest

from minikafka.cli.exits import UsageError
from minikafka.cli.notation.times import date_ms, duration_s
from minikafka.runtime.clock import WallClock
from minikafka.testing.timing import timeout_s
from minikafka.text.wording import size_text, some_of

WITH_UNITS = {"250ms": 0.25, "1.5s": 1.5, "1m30s": 90, "1h 30m": 5400, "7d": 604_800, "1w": 604_800}


@pytest.mark.parametrize(("text", "length_s"), [*WITH_UNITS.items(), ("90", 90), ("0.5", 0.5)])
def test_the_commands_and_the_test_kit_read_a_duration_alike(text, length_s):
    assert duration_s(text, "--timeout") == timeout_s(text) == length_s


@pytest.mark.parametrize("text", ["", "s", "-1", "1h30", "1e3", "nan", "7 days", "9" * 400 + "s"])
def test_both_refuse_other_text(text):
    with pytest.raises(UsageError, match=r"--timeout: .* is not a positive duration"):
        duration_s(text, "--timeout")
    with pytest.raises(ValueError, match="is not a duration"):
        timeout_s(text)


@pytest.mark.parametrize(("text", "length_s"), WITH_UNITS.items())
def test_a_past_time_is_a_duration_before_now(text, length_s):
    before_ms = WallClock().now_ms()
    assert before_ms <= date_ms(f"-{text}", "--since") + 1000 * length_s <= WallClock().now_ms()


@pytest.mark.parametrize("text", ["-1", "-2", "-", "-h", "-1x", "-1h30"])
def test_a_past_time_needs_its_units(text):
    with pytest.raises(UsageError, match="relative time such as -2h"):
        date_ms(text, "--since")


def test_a_size_has_the_largest_unit_that_it_reaches():
    sizes = [size_text(each) for each in (0, 1023, 1024, 3 << 19, 1 << 30, 1 << 50)]
    assert sizes == ["0 B", "1023 B", "1.0 KiB", "1.5 MiB", "1.0 GiB", "1024.0 TiB"]


def test_a_long_list_is_shortened():
    lists = [some_of("abcde"[:count], 3, last=" and ") for count in range(6)]
    assert lists == ["", "a", "a and b", "a, b and c", "a, b, c and 1 more", "a, b, c and 2 more"]
    assert (some_of("ab"), some_of("ab", 2, 1202)) == ("a, b", "a, b and 1,200 more")
