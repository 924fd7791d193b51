"""Valid JAAS text is parsed correctly, and errors never quote the text, which may hold secrets."""

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from minikafka.server.settings.jaas import JaasEntry, JaasError, read_entry, read_sections

TEXTS = st.text(st.sampled_from("ab \t\n\r\\\"'/*;={}$07é"), max_size=8)
WORDS = st.text(st.sampled_from("ab.-_$*7é"), min_size=1, max_size=6)
GAPS = st.sampled_from([" ", "\n\t", "\r\n", ' /* a="b"; \n */', " // c=d; }\n", "/**/"])
ENTRIES = st.builds(JaasEntry, WORDS, st.dictionaries(TEXTS | WORDS, TEXTS | WORDS, max_size=3))


def spelt(text: str, data: st.DataObject) -> str:
    quotes = ['"', "'"]
    if text and not set(text) & set(" \t\n\r\"'/;={}"):
        quotes.append("")
    quote = data.draw(st.sampled_from(quotes))
    if quote:
        escapes = {"\\": "\\\\", quote: "\\" + quote, "\n": "\\n", "\r": "\\015"}
        text = "".join(escapes.get(letter, letter) for letter in text)
    return quote + text + quote


def written(entry: JaasEntry, data: st.DataObject) -> str:
    words = [entry.module, data.draw(st.sampled_from(["required", "OPTIONAL", "Sufficient"]))]
    for name, value in entry.options.items():
        words += [spelt(name, data), "=", spelt(value, data)]
    return "".join(word + data.draw(GAPS) for word in words) + ";"


@seed(1)
@given(ENTRIES, st.data())
def test_an_entry_reads_back(entry: JaasEntry, data: st.DataObject) -> None:
    assert read_entry(written(entry, data)) == entry


@seed(2)
@given(st.dictionaries(WORDS, st.lists(ENTRIES, max_size=2), max_size=2), st.data())
def test_a_file_reads_back(sections: dict[str, list[JaasEntry]], data: st.DataObject) -> None:
    text = "".join(
        f"{name}{{{''.join(written(entry, data) for entry in entries)}}}{data.draw(GAPS)};"
        for name, entries in sections.items()
    )
    if "${" not in text:
        assert read_sections(text, {}) == sections


PIECES = ["hush", "A {", "m required ", "hush=", "${hush}", *"\"'\\/*;={} \n"]


@seed(3)
@given(st.lists(st.sampled_from(PIECES), max_size=12).map("".join))
def test_parse_errors_never_quote_the_text(text: str) -> None:
    for read in (read_entry, lambda text: read_sections(text, {})):
        try:
            said = repr(read(text))
        except JaasError as error:
            said = str(error)
            assert "hush" not in said


def test_only_a_file_has_system_properties() -> None:
    entry = 'm required a="x${p}y" b="${{kept}}";'
    assert read_entry(entry).options["a"] == "x${p}y"
    options = read_sections(f"A {{ {entry} }};", {"p": "$1\\"})["A"][0].options
    assert options == {"a": "x$1\\y", "b": "${{kept}}"}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("A { m required a=b };", "near line 1"),
        ("A {\n m needed;\n};", "a control flag"),
        ("A {\n m required\n a=b/c;\n};", "near line 3"),
        ("A { m required; }", "expected ';' at the end of the text"),
        ("A { m required; };\nA { m required; };", "a unique section name"),
        ('A { m required a="${unset}"; };', "KAFKA_OPTS"),
    ],
)
def test_syntax_errors_are_explained(text: str, said: str) -> None:
    with pytest.raises(JaasError, match=said):
        read_sections(text, {})
