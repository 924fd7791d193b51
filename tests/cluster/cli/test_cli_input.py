"""Tests the commands on real-world input: files from editors, output of other tools, and unusual
names.
"""

import json
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.tools.commands import Commands, Done

# The output of kcat 1.7.1 for a record with the headers a=1, n (null) and a=2, and non-UTF-8 bytes.
KCAT = (
    b'{"topic":"elsewhere","partition":5,"offset":0,"tstype":"create","ts":1760000000000,'
    b'"broker":0,"headers":["a","1","n",null,"a","2"],"key":null,"payload":"\\u0000\xff\xed\xa0\x80"}\n'
)


@pytest.fixture
def cli(shared_broker: RunningBroker) -> Commands:
    return Commands(shared_broker.bootstrap)


def test_produce_accepts_kcat_json(cli: Commands) -> None:
    cli.run("topics", "create", "typed-kcat", "-c", "retention.ms=-1", "-p", 1)
    assert cli.run("produce", "typed-kcat", "-J", stdin=KCAT).err == ""
    record = json.loads(cli.run("consume", "typed-kcat", "-e", "-J").out)
    assert (record["key"], record["value"]) == (None, {"base64": "AP/toIA="})
    assert record["headers"] == [["a", "1"], ["n", None], ["a", "2"]]
    assert record["timestamp"] == 1760000000000


def test_copy_option_redirects_records_and_its_absence_is_refused(cli: Commands) -> None:
    cli.run("topics", "create", "typed-from", "-p", 3)
    cli.run("topics", "create", "typed-to", "-p", 1)
    cli.run("produce", "typed-from", "-p", 2, stdin=b"a\n")
    dump = cli.run("consume", "typed-from", "-e", "--json").out.encode()
    assert cli.run("produce", "typed-to", "--json", "--copy", stdin=dump).err == ""
    refusal = cli.run("produce", "typed-to", "--json", stdin=dump, code=1).err
    assert (
        "record 1 names the topic typed-from; pass --copy to send it to typed-to, or omit"
        in refusal
    )
    assert cli.run("consume", "typed-from", "-e").out == "a\n"
    assert cli.run("produce", "--json", stdin=dump).err == ""
    assert cli.run("produce", "typed-from", "--json", stdin=dump).err == ""
    layout, line = ("-f", r"%t %s\n"), b"typed-from a\n"
    assert cli.run("produce", "typed-to", *layout, stdin=line, code=1).err == refusal
    cli.run("produce", *layout, stdin=line)
    cli.run("produce", "typed-to", "--copy", *layout, stdin=line)
    shown = cli.run("consume", "--regex", "typed-(from|to)", "-e", "-f", r"%t\n").out
    assert sorted(shown.split()) == ["typed-from"] * 4 + ["typed-to"] * 2


def test_unmarked_lines_and_other_delimiters_stay_exact_with_a_warning(cli: Commands) -> None:
    cli.run("topics", "create", "typed-editor", "-p", 1)
    mark = cli.run("produce", "typed-editor", "-D", ";", stdin=b"\xef\xbb\xbfa\r;").err
    (line_ends,) = cli.run("produce", "typed-editor", stdin=b"b\r\n").err.splitlines()
    assert ("byte-order mark" in mark, "(CR)" in line_ends) == (True, True)
    assert cli.run("produce", "typed-editor", "-D", r"\r\n", stdin=b"c\r\nd\re\r\n").err == ""
    assert cli.run("consume", "typed-editor", "-e").out == "\ufeffa\r\nb\r\nc\nd\re\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_marked_lines_give_the_records_of_a_clean_file(cli: Commands, encoding: str) -> None:
    cli.run("topics", "create", name := f"typed-{encoding}", "-p", 1)
    row = "é,上"  # In UTF-16, the last character contains the byte of a line feed.
    for words, line in (
        (("-K,",), row),
        (("-K,", "-D", r"\r\n"), row),
        (("-f", r"%k,%s\n"), row),
        (("--json",), '{"key": "é", "value": "上"}'),
    ):
        marked = f"\ufeff{line}\r\n{line}\r\n".encode(encoding)
        assert cli.run("produce", name, *words, stdin=marked).err == ""
    assert cli.run("consume", name, "-e", "-K,").out == f"{row}\n" * 8


def test_binary_lines_that_start_like_utf16_need_json_or_a_file(
    cli: Commands, tmp_path: Path
) -> None:
    cli.run("topics", "create", name := "typed-binary", "-p", 1)
    refusal = cli.run("produce", name, stdin=b"\xff\xfe\x00\x00\n", code=1).err
    assert ("line 1: the input starts like UTF-16" in refusal, "--json" in refusal) == (True, True)
    cli.run("produce", name, "--json", stdin=b'{"value": {"base64": "//4AAA=="}}\n')
    (path := tmp_path / "value").write_bytes(b"\xff\xfe\x00\x00")
    cli.run("produce", name, path)
    assert cli.run("consume", name, "-e").out == "\udcff\udcfe\0\0\n" * 2


@pytest.mark.parametrize("field", ["timestamp", "offset", "partition", "topic"])
def test_filter_on_an_attribute_that_no_value_has_fails(cli: Commands, field: str) -> None:
    def consume(condition: str, *words: str, code: int = 0) -> Done:
        return cli.run("consume", name, "-e", "--filter", condition, *words, code=code)

    cli.run("topics", "create", name := f"typed-{field}", "-p", 1)
    assert consume(f"{field} > 1").err == ""
    cli.run("produce", name, stdin=b'{"a": 1}\n')
    errors = consume(f"{field} > 1", code=1).err
    assert all(each in errors for each in (f"a field named {field}", "with -o", "with -p"))
    assert consume(f"value.{field} > 1").err == consume(f"{field} exists").err == ""
    cli.run("produce", name, stdin=b'{"a": 2, "%s": 0}\n' % field.encode())
    assert consume(f"a = 1 and {field} > 1") == (0, "", "")
    assert consume(f"{field} > 1", "--search", "1") == (0, "", "")


@pytest.mark.parametrize("words", ["-e", "-o e@1 -o 0", "-o e@1 -g g", "-o e@1 -o stored"])
def test_scan_all_is_refused_where_it_cannot_apply(cli: Commands, words: str) -> None:
    assert "--scan-all needs" in cli.run("consume", "t", "--scan-all", *words.split(), code=2).err


def test_control_characters_in_names_are_escaped(cli: Commands) -> None:
    name = "typed-\x1b]0;title\x07\x9b2J\u202e\nü"
    cli.run("topics", "create", "typed-names", "-p", 1)
    cli.run("groups", "reset-offsets", name, "--topic", "typed-names", "--to-latest", "--execute")
    assert [each["group"] for each in cli.json("groups", "list", name)] == [name]
    for words in (
        ("list",),
        ("list", "--json"),
        ("lag", name),
        ("describe", name),
        ("describe", f"{name}-not"),
        ("delete", "--regex", "(?s)typed-.*ü"),
    ):
        done = cli.run("groups", *words, code=None)
        assert "ü" in done.out + done.err
        assert (done.out + done.err).replace("\n", "").isprintable(), words
        assert "\nü" not in done.out + done.err


def test_delete_asks_for_confirmation_only_with_regex(cli: Commands) -> None:
    for name in ("typed-x1", "typed-x2", "typed-x3"):
        cli.run("topics", "create", name, "-p", 1)
    assert "--regex" in cli.run("topics", "delete", "typed-x.*", code=1).err
    assert "no topic matches" in cli.run("topics", "delete", "-r", "yped-x", code=1).err
    assert cli.answering("n", "topics", "delete", "typed-x1") == (0, "", "n\r\n")
    assert cli.answering("n", "topics", "delete", "-r", "typed-x[2]", "--yes").code == 0
    assert cli.answering("y", "topics", "delete", "-r", "typed-x.").code == 0
    assert cli.json("topics", "list", "-r", "typed-x.") == []


def test_relative_times_are_accepted(cli: Commands) -> None:
    cli.run("topics", "create", "typed-ago", "-p", 1, "-c", "retention.ms=-1")
    cli.run(
        "produce", "typed-ago", "-J", stdin=b'{"timestamp": 1000, "value": "old"}\n{"value": "new"}'
    )
    assert cli.run("consume", "typed-ago", "-e", "-o", "@-1d12h").out == "new\n"
    assert (
        cli.json("topics", "offsets", "typed-ago", "-t", "1969-12-31T23:59:59.999")[0]["offset"]
        == 0
    )
    assert (
        cli.json("topics", "delete-records", "typed-ago", "--before", "-1d")[0]["startOffset"] == 1
    )


def test_shift_by_fails_without_a_committed_offset(cli: Commands) -> None:
    cli.run("topics", "create", "typed-shift", "-p", 1)
    cli.run("produce", "typed-shift", stdin=b"a\n")
    reset = ("groups", "reset-offsets", "typed-shifting", "--topic", "typed-shift")
    assert "no committed offset" in cli.run(*reset, "--shift-by", 0, "--execute", code=1).err
    assert cli.json(*reset, "--to-current")["offsets"][0]["after"] == 1
