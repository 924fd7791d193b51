"""The safe search agrees with `re.search`, and ends for patterns on which `re` would not."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.regex.errors import PatternError
from minikafka.regex.pattern import Pattern
from minikafka.regex.python_search import linear_searcher, search

CLASSES = r"a b k S é ß İ . \n \w \W \d \D \s \S [a-k] [^a] [^\W\d] [é-ſ\s]"
ANCHORS = r"^ $ \A \Z \b \B (?<=a) (?<!\w) (?<=^..|\sb) (?<!a(?=b)) (?!) (?:)"
GROUPS = "({}) (?={}) (?!{}) (?i:{}) (?-i:{}) (?s:{}) (?m:{}) (?a:{}) (?u:{})"
COUNTS = "* + ? *? +? {2} {0} {1,3} {,2} {2,} {,9} {7}"
PATTERNS = st.recursive(
    st.sampled_from(f"{CLASSES} {ANCHORS}".split()),
    lambda inner: st.one_of(
        st.lists(inner, min_size=2, max_size=3).map("".join),
        st.builds("(?:{}|{})".format, inner, inner),
        st.builds(str.format, st.sampled_from(GROUPS.split()), inner),
        st.builds("(?:{}){}".format, inner, st.sampled_from(COUNTS.split())),
    ),
    max_leaves=6,
)
FLAGS = st.sampled_from(["", "(?i)", "(?m)", "(?s)", "(?a)", "(?ai)", "(?x)"])
TEXTS = st.text("aabAkK\u212as\u017féÉßi\u0131İ1\u0663_ \u00a0\x1c\n\n!\ud800", max_size=5)


@given(FLAGS, PATTERNS, st.sampled_from(["{}", "^{}$"]), st.lists(TEXTS, min_size=8, max_size=8))
def test_the_automaton_agrees_with_re(flags: str, body: str, form: str, texts: list[str]) -> None:
    pattern = flags + form.format(body)
    try:
        linear = linear_searcher(pattern, 6)
    except PatternError:
        assert re.search(r"\(\?[au]:", pattern)
        return
    for text in texts:
        assert linear(text) == search(pattern, text) == bool(re.search(pattern, text)), text


@pytest.mark.parametrize(
    "pattern",
    [
        r"^(\w+\s?)*$",
        r"^(a|a|aa)+$",
        r"^(?=.{1,9999}$)(a+-?)+$",
        r"^(?=(a+)+$)",
        r"^(?!(a+)+!b)(a*)*$",
        r"^(a{1,63}\.?){1,127}$",
        r"^(a{1,100000}){1,100000}$",
        "^" + "a*" * 30 + "$",
        "^" + "a?" * 60 + "a{60}$",
    ],
)
def test_ambiguous_patterns_end(pattern: str) -> None:
    assert search(pattern, "a" * 60 + "\n")
    assert not search(pattern, "a" * 60 + "!")


def test_long_texts_take_linear_time() -> None:
    assert not search(r"\s+$", " " * 200_000 + "!")


@pytest.mark.parametrize("length", [600, 601])
def test_nested_counts_are_exact(length: int) -> None:
    assert search(r"^(\w{1,20}\s?){1,30}$", "a" * length) == (length == 600)


def test_what_no_automaton_can_match_is_left_to_re() -> None:
    assert search(r"^(a+)+-\1$", "aaa-aa")
    assert not search(r"^(?>a+)+a$", "aaa")
    assert not search(r"^(a++)+a$", "aaa")


def test_repetitions_of_nothing_compile() -> None:
    assert Pattern("((((){1000}){1000}){1000}){1000}").matches("")
