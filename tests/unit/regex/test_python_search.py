"""The safe search agrees with `re.search`, and ends for patterns on which `re` would not."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.regex.errors import PatternError
from minikafka.regex.pattern import Pattern
from minikafka.regex.python_engines import linear_searcher
from minikafka.regex.python_search import search, searcher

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


def uses_re(pattern: str, is_ascii: bool) -> bool:
    return searcher.__wrapped__(pattern, 1 << 20, is_ascii) == re.compile(pattern).search


@pytest.mark.parametrize(
    "pattern",
    [
        r"^[a-zA-Z0-9._%+-]+@[a-zA-Z0-9.-]+\.[a-zA-Z]{2,}$",
        r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$",
        r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$",
        r"^\+?\d+([ -]\d+)*$",
        r"^(?=.{1,253}$)([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]{2,}$",
        r"^((?!-)[a-z0-9-]{1,63}(?<!-)\.)+[a-z]{2,6}$",
        r"^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$",
        r"^(?=.*[a-z])(?=.*\d)(?!.*\s).{8,}$",
        r"^((?!secret).)*$",
        r"^a+$|^b+$",
        r"[a-z]+",
    ],
)
def test_safe_patterns_use_re_for_long_texts(pattern: str) -> None:
    assert uses_re(pattern, True)
    assert uses_re(pattern, False)


@pytest.mark.parametrize(
    "pattern",
    [
        r"^([éa]|[éb]c?)*$",
        r"(?i)^(k|\u212ab?)*$",
        r"a(?:(b+)+c)?",
        r"^(a+b|a)*",
        r"(a+)+(?=b)",
        r"(?m)^\s+$",
        r"^(a(?=a*$))*$",
        r"(?<=(?:a|[ab]|.(?=a)){40})b",
        r"^(|){60}a",
        r"((((){1000}){1000}){1000}){1000}",
    ],
)
def test_slow_patterns_do_not_use_re(pattern: str) -> None:
    assert not uses_re(pattern, False)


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
