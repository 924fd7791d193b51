"""What people hand to the commands: files from editors, other tools' output, others' names."""

import json

import pytest
from harness.broker import RunningBroker
from harness.commands import Commands

# As kcat 1.7.1 prints a record with the headers a=1, n (null) and a=2, and bytes that are no UTF-8.
KCAT = (
    b'{"topic":"elsewhere","partition":5,"offset":0,"tstype":"create","ts":1760000000000,'
    b'"broker":0,"headers":["a","1","n",null,"a","2"],"key":null,"payload":"\\u0000\xff\xed\xa0\x80"}\n'
)


@pytest.fixture
def me(shared_broker: RunningBroker) -> Commands:
    return Commands(shared_broker.bootstrap)


def test_what_kcat_has_printed_is_written(me: Commands) -> None:
    me.run("topics", "create", "typed-kcat", "-p", 1)
    assert me.run("produce", "typed-kcat", "-J", stdin=KCAT).err == ""
    record = json.loads(me.run("consume", "typed-kcat", "-e", "-J").out)
    assert (record["key"], record["value"]) == (None, {"base64": "AP/toIA="})
    assert record["headers"] == [["a", "1"], ["n", None], ["a", "2"]]
    assert record["timestamp"] == 1760000000000


def test_a_topic_is_copied_and_a_copy_onto_itself_is_told(me: Commands) -> None:
    me.run("topics", "create", "typed-from", "-p", 3)
    me.run("topics", "create", "typed-to", "-p", 1)
    me.run("produce", "typed-from", "-p", 2, stdin=b"a\n")
    dump = me.run("consume", "typed-from", "-e", "--json").out.encode()
    assert me.run("produce", "typed-to", "--json", "--copy", stdin=dump).err == ""
    assert "--copy" in me.run("produce", "typed-to", "--json", stdin=dump).err
    shown = me.run("consume", "--regex", "typed-(from|to)", "-e", "-f", r"%t\n").out
    assert sorted(shown.split()) == ["typed-from", "typed-from", "typed-to"]


def test_what_an_editor_adds_is_written_and_warned_of_once(me: Commands) -> None:
    me.run("topics", "create", "typed-editor", "-p", 1)
    mark, line_ends = me.run(
        "produce", "typed-editor", stdin=b"\xef\xbb\xbfa\r\nb\r\n"
    ).err.splitlines()
    assert ("byte-order mark" in mark, "(CR)" in line_ends) == (True, True)
    assert me.run("produce", "typed-editor", "-D", r"\r\n", stdin=b"c\r\nd\re\r\n").err == ""
    assert me.run("consume", "typed-editor", "-e").out == "\ufeffa\r\nb\r\nc\nd\re\n"


def test_names_stay_text(me: Commands) -> None:
    name = "typed-\x1b]0;title\x07\x9b2J\u202e\nü"
    me.run("topics", "create", "typed-names", "-p", 1)
    me.run("groups", "reset-offsets", name, "--topic", "typed-names", "--to-latest", "--execute")
    assert [each["group"] for each in me.json("groups", "list", name)] == [name]
    for words in (
        ("list",),
        ("list", "--json"),
        ("lag", name),
        ("describe", name),
        ("describe", f"{name}-not"),
        ("delete", "--regex", "(?s)typed-.*ü"),
    ):
        done = me.run("groups", *words, code=None)
        assert "ü" in done.out + done.err
        assert (done.out + done.err).replace("\n", "").isprintable(), words
        assert "\nü" not in done.out + done.err


def test_only_patterns_are_asked_about(me: Commands) -> None:
    for name in ("typed-x1", "typed-x2", "typed-x3"):
        me.run("topics", "create", name, "-p", 1)
    assert "--regex" in me.run("topics", "delete", "typed-x.*", code=1).err
    assert "no topic matches" in me.run("topics", "delete", "-r", "yped-x", code=1).err
    assert me.answering("n", "topics", "delete", "typed-x1") == (0, "", "n\r\n")
    assert me.answering("n", "topics", "delete", "-r", "typed-x[2]", "--yes").code == 0
    assert me.answering("y", "topics", "delete", "-r", "typed-x.").code == 0
    assert me.json("topics", "list", "-r", "typed-x.") == []


def test_a_time_ago(me: Commands) -> None:
    me.run("topics", "create", "typed-ago", "-p", 1, "-c", "retention.ms=-1")
    me.run(
        "produce", "typed-ago", "-J", stdin=b'{"timestamp": 1000, "value": "old"}\n{"value": "new"}'
    )
    assert me.run("consume", "typed-ago", "-e", "-o", "@-1d12h").out == "new\n"
    assert (
        me.json("topics", "offsets", "typed-ago", "-t", "1969-12-31T23:59:59.999")[0]["offset"] == 0
    )
    assert (
        me.json("topics", "delete-records", "typed-ago", "--before", "-1d")[0]["startOffset"] == 1
    )


def test_without_an_offset_nothing_is_shifted(me: Commands) -> None:
    me.run("topics", "create", "typed-shift", "-p", 1)
    me.run("produce", "typed-shift", stdin=b"a\n")
    reset = ("groups", "reset-offsets", "typed-shifting", "--topic", "typed-shift")
    assert "no committed offset" in me.run(*reset, "--shift-by", 0, "--execute", code=1).err
    assert me.json(*reset, "--to-current")["offsets"][0]["after"] == 1
