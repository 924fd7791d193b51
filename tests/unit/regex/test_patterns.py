"""Patterns are parsed and matched as by RE2/J 1.8, which Apache Kafka 4.3 uses.

`re2j.json` contains RE2/J's results. For each pattern it has either one digit per text (1 if the
whole text matches) or the error message.
"""

import json
import re
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.regex.errors import PatternError
from minikafka.regex.pattern import Pattern
from minikafka.regex.syntax import parse

ANSWERS = json.loads((Path(__file__).parent / "re2j.json").read_text())


@pytest.mark.parametrize(("pattern", "answer"), ANSWERS["patterns"].items())
def test_results_match_re2j(pattern: str, answer: str | dict[str, str]) -> None:
    if isinstance(answer, dict):
        with pytest.raises(PatternError) as refused:
            Pattern(pattern)
        assert str(refused.value) == answer["error"]
        return
    compiled = Pattern(pattern)
    assert "".join("01"[compiled.matches(text)] for text in ANSWERS["texts"]) == answer


def test_unbalanced_closing_parenthesis_is_reported() -> None:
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
def test_common_syntax_matches_like_python_re(pattern: str, text: str) -> None:
    assert Pattern(pattern).matches(text) == bool(re.fullmatch(pattern.replace("$", r"\Z"), text))


@pytest.mark.parametrize("pattern", ["(a+)+b", "(a|a)*b", "(?:a?){249}a{249}b", "(.*)*x"])
def test_no_pattern_takes_exponential_time(pattern: str) -> None:
    """A backtracking engine would not finish matching these patterns."""
    assert not Pattern(pattern).matches("a" * 249)


def test_pattern_size_and_depth_are_limited() -> None:
    with pytest.raises(PatternError, match="too large"):
        Pattern("(?:[a-z]{1000}){1000}")
    with pytest.raises(PatternError, match="too deeply"):
        Pattern("(" * 5000 + ")" * 5000)


def test_matching_is_correct_when_the_state_cache_overflows(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("minikafka.regex.pattern.CACHED_INSTRUCTIONS_MAX", 10)
    pattern = Pattern("(a|b)*a(a|b){3}")
    assert [pattern.matches(text) for text in ("bbbab", "aabbb", "aaaa")] == [False, True, True]


@pytest.mark.parametrize("filler", ["()", "|", "b{0}"])
def test_parts_that_match_only_the_empty_text_cost_nothing_when_repeated(filler: str) -> None:
    assert parse(f"({filler * 1000}|){{999}}") is parse("")


def test_abandoned_match_does_not_break_the_compilation() -> None:
    pattern = Pattern("a{1000}")
    abandoned = pattern.match_in_pieces("a")
    next(abandoned)
    abandoned.close()
    assert [pattern.matches("a" * count) for count in (999, 1000)] == [False, True]
