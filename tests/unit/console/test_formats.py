"""Tests the console's formatting of bytes as text, and the glossary of the guided scenes."""

import json
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from minikafka.console.reading.formats import show
from minikafka.console.what_if.glossary import TERMS, new_terms
from minikafka.console.what_if.scenes import SCENES
from minikafka.operations.selecting.decoding import FORMATS, decode
from minikafka.records.json_text import compact, indented

DOCUMENTS = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=8,
)


@given(DOCUMENTS)
def test_json_is_indented_like_the_standard_library(document):
    laid_out = indented(json.dumps(document), 10**6)
    assert laid_out == json.dumps(document, indent=2, ensure_ascii=False)
    assert compact(laid_out) == json.dumps(document, separators=(",", ":"), ensure_ascii=False)


def test_escapes_are_replaced_only_where_json_allows_it():
    stored = r'"\u00fc \ud83d\ude00 \ud83d \u0022 \u000a \\u00fc"'
    assert indented(stored, 100) == r'"ü 😀 \ud83d \" \n \\u00fc"'


@given(st.binary(max_size=40), st.sampled_from(FORMATS))
def test_any_bytes_are_shown_within_the_length_limit(data, wanted):
    shown = show(decode(data, wanted), data, 24, wanted)
    assert shown["bytes"] == len(data)
    assert len(shown["text"]) <= 24


def test_too_deeply_nested_json_is_shown_as_text():
    data = b"[" * 100_000 + b"]" * 100_000
    assert show(decode(data, ""), data, 100, "")["as"] == "text"


def test_terms_are_defined_once_and_only_with_earlier_terms():
    for index, term in enumerate(TERMS):
        assert [later.name for later in TERMS[index + 1 :] if later.is_in(term.meaning)] == []
    known = set()
    assert [each.name for each in new_terms("Two logs.", known)] == ["Record", "Log"]
    assert [each.name for each in new_terms("The log of a topic.", known)] == ["Topic"]


def test_every_scene_names_a_page_that_exists():
    answers = Path(__file__).parents[3] / "docs/answers"
    named = [scene.answer for scene in SCENES.values() if scene.answer]
    assert all((answers / f"{name}.md").exists() for name in named)
