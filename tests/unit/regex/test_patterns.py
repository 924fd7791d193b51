"""Patterns are read and matched as RE2/J 1.8 does, which Apache Kafka 4.3 uses.

`re2j.json` has its answers: for each pattern one digit a text (1: the whole text matches), or the
message with which it is refused.
"""

import json
import re
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.server.regex.errors import PatternError
from minikafka.server.regex.pattern import Pattern

ANSWERS = json.loads((Path(__file__).parent / "re2j.json").read_text())


@pytest.mark.parametrize(("pattern", "answer"), ANSWERS["patterns"].items())
def test_patterns_mean_what_they_mean_to_kafka(pattern: str, answer: str | dict[str, str]) -> None:
    if isinstance(answer, dict):
        with pytest.raises(PatternError) as refused:
            Pattern(pattern)
        assert str(refused.value) == answer["error"]
        return
    compiled = Pattern(pattern)
    assert "".join("01"[compiled.matches(text)] for text in ANSWERS["texts"]) == answer


def test_a_closing_parenthesis_too_many_is_named() -> None:
    with pytest.raises(PatternError, match=r"unexpected \)"):
        Pattern("a)")


ATOMS = st.sampled_from(["a", "b", ".", "[ab]", "[^a]", "\\w", "^", "$", "\\b"])
EXPRESSIONS = st.recursive(
    ATOMS,
    lambda inner: st.one_of(
        st.tuples(inner, inner).map("".join),
        st.tuples(inner, inner).map(lambda pair: f"(?:{pair[0]}|{pair[1]})"),
        st.tuples(inner, st.sampled_from("*+?")).map(lambda pair: f"(?:{pair[0]}){pair[1]}"),
        st.tuples(inner, st.sampled_from(["{2}", "{1,3}", "{0,2}", "{2,}"])).map(
            lambda pair: f"(?:{pair[0]}){pair[1]}"
        ),
    ),
    max_leaves=8,
)


@given(EXPRESSIONS, st.text("ab-", max_size=8))
def test_what_both_languages_know_means_the_same(pattern: str, text: str) -> None:
    assert Pattern(pattern).matches(text) == bool(re.fullmatch(pattern.replace("$", r"\Z"), text))


@pytest.mark.parametrize("pattern", ["(a+)+b", "(a|a)*b", "(?:a?){249}a{249}b", "(.*)*x"])
def test_no_pattern_takes_exponential_time(pattern: str) -> None:
    """With backtracking each of these would outlive the test run."""
    assert not Pattern(pattern).matches("a" * 249)


def test_a_pattern_may_not_grow_without_bounds() -> None:
    with pytest.raises(PatternError, match="too large"):
        Pattern("(?:[a-z]{1000}){1000}")
    with pytest.raises(PatternError, match="too deeply"):
        Pattern("(" * 5000 + ")" * 5000)


def test_what_is_remembered_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minikafka.server.regex.pattern.CACHED_INSTRUCTIONS_MAX", 10)
    pattern = Pattern("(a|b)*a(a|b){3}")
    assert [pattern.matches(text) for text in ("bbbab", "aabbb", "aaaa")] == [False, True, True]
