"""Tests splitting input from pipes and files at a delimiter."""

import os
from contextlib import nullcontext
from pathlib import Path

import pytest

from minikafka.cli.terminal import standard_input
from minikafka.cli.terminal.standard_input import split_input, split_lines
from minikafka.text.text_file import TextFileError


async def parts_of(fd: int, delimiter: bytes = b"\n") -> list[bytes]:
    return [part async for parts in split_input(fd, delimiter) for part in parts]


@pytest.mark.parametrize(
    ("data", "delimiter", "parts"),
    [
        (b"", b"\n", []),
        (b"a\nb\n", b"\n", [b"a", b"b"]),
        (b"a\n\nb", b"\n", [b"a", b"", b"b"]),
        (b"\n", b"\n", [b""]),
        (b"a--b-c--", b"--", [b"a", b"b-c"]),
    ],
)
async def test_file_is_split_at_the_delimiter(
    tmp_path: Path, data: bytes, delimiter: bytes, parts: list[bytes]
) -> None:
    path = tmp_path / "input"
    path.write_bytes(data)
    with path.open("rb") as file:
        assert await parts_of(file.fileno(), delimiter) == parts


def in_utf16(text: str) -> bytes:
    return f"\ufeff{text}".encode("utf-16-le", "surrogatepass")


@pytest.mark.parametrize("read_bytes", [1, 3, 1000])
@pytest.mark.parametrize(
    ("data", "lines", "error"),
    [
        (b"", [], None),
        (b"\xef\xbb", [b"\xef\xbb"], None),
        (b"\xef\xbb\xbf", [], None),
        (b"\xef\xbb\xbfa\r\n\r\n\xff\r\r\nb\r", [b"a", b"", b"\xff\r", b"b"], None),
        (b"a\r\n\xef\xbb\xbfb\r", [b"a\r", b"\xef\xbb\xbfb\r"], None),
        (in_utf16("上\r\n😀"), ["上".encode(), "😀".encode()], None),
        ("\ufeff上\r\nb".encode("utf-16-be"), ["上".encode(), b"b"], None),
        (in_utf16("a\nb\ud800c\nd\n"), [b"a"], "not valid UTF-16"),
        (in_utf16("a\nb") + b"c", [b"a"], "not valid UTF-16"),
        (in_utf16("a\nb\0\nc\n"), [b"a"], "NUL"),
        ("\ufeffa\n".encode("utf-32-le"), [], "NUL"),
    ],
)
async def test_a_mark_declares_text_however_the_reads_divide_it(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    read_bytes: int,
    data: bytes,
    lines: list[bytes],
    error: str | None,
) -> None:
    monkeypatch.setattr(standard_input, "_READ_BYTES", read_bytes)
    (path := tmp_path / "input").write_bytes(data)
    found = []
    outcome = pytest.raises(TextFileError, match=error) if error else nullcontext()
    with path.open("rb") as file, outcome:
        async for parts in split_lines(file.fileno(), b"\n"):
            found += parts
    assert found == lines


async def test_large_file_is_split_across_reads(tmp_path: Path) -> None:
    path = tmp_path / "input"
    lines = [b"%d" % number for number in range(200_000)]
    path.write_bytes(b"\n".join(lines))
    with path.open("rb") as file:
        assert await parts_of(file.fileno()) == lines


async def test_pipe_yields_parts_as_they_arrive() -> None:
    reader, writer = os.pipe()
    found = []
    os.write(writer, b"one\ntw")
    async for parts in split_input(reader, b"\n"):
        found += parts
        if found == [b"one"]:
            os.write(writer, b"o\nthree")
            os.close(writer)
    os.close(reader)
    assert found == [b"one", b"two", b"three"]
