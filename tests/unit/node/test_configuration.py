from pathlib import Path

import pytest

from minikafka.server.node.configuration import load, parse_overrides
from minikafka.server.node.configuration_files import read_properties
from minikafka.text.properties import PropertiesError
from minikafka.text.text_file import TextFileError

SAVED = "log.dirs=/data/z\u00fcrich\nnode.id=7\n"


def test_overrides() -> None:
    assert parse_overrides(["a=b=c", " d = e", "f="]) == {"a": "b=c", "d": " e", "f": ""}
    for wrong in ("a", "=b"):
        with pytest.raises(PropertiesError, match="key=value"):
            parse_overrides([wrong])


def test_later_sources_win() -> None:
    loaded = load(
        {"num.partitions": "2", "log.dirs": "/file", "broker.rack": "file"},
        ["broker.rack=override"],
        {"KAFKA_LOG_DIRS": "/environment", "KAFKA_BROKER_RACK": "environment"},
        {"num.partitions": "1", "node.id": "5"},
    )
    assert loaded.values == {
        "num.partitions": "2",
        "log.dirs": "/environment",
        "broker.rack": "override",
        "node.id": "5",
    }
    assert loaded.unknown == []


def test_unknown_keys_from_all_sources_are_reported_once() -> None:
    loaded = load(
        {"num.partition": "2", "foo.bar.baz": "1"},
        ["num.partition=3"],
        {"KAFKA_LOG_SEGMNT_BYTES": "5", "KAFKA_HOME": "/opt", "HOME": "/root"},
    )
    assert loaded.unknown == [
        ("num.partition", "num.partitions"),
        ("foo.bar.baz", None),
        ("KAFKA_LOG_SEGMNT_BYTES", "log.segment.bytes"),
    ]


@pytest.mark.parametrize(
    "content",
    [
        SAVED.encode(),
        SAVED.encode("latin-1"),
        SAVED.encode("utf-8-sig"),
        SAVED.encode("utf-16"),
        b"\xfe\xff" + SAVED.encode("utf-16-be"),
        SAVED.replace("\n", "\r\n").encode("utf-16"),
        SAVED.replace("\n", "\r").encode(),
        b"# Kafka\x92s own\n" + SAVED.encode("latin-1"),
    ],
)
def test_file_is_read_in_each_documented_encoding(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "server.properties"
    path.write_bytes(content)
    assert read_properties(str(path)) == {"log.dirs": "/data/z\u00fcrich", "node.id": "7"}


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("log.dirs=/data/z\u00fcrich".encode("cp437"), "control character"),
        ("log.dirs=/data/z\u00fcrich".encode("mac-roman"), "control character"),
        (SAVED.encode("utf-16")[:-1], "not valid UTF-16.*save it as UTF-8"),
        (b"\xef\xbb\xbf" + SAVED.encode("latin-1"), "not valid UTF-8; save it as UTF-8"),
        *(
            (SAVED.encode(each), "NUL byte; save it as UTF-8")
            for each in ("utf-16-le", "utf-16-be", "utf-32", "utf-32-be")
        ),
        (b"node.id=7\n" + SAVED.encode("utf-16-le"), "line 2 holds a NUL"),
        (b'"log.dirs=/data"', "write log.dirs"),
        (b'{"log.dirs": "/data"}', "write log.dirs"),
        ("\u00a0log.dirs=/data".encode(), "write log.dirs"),
        ("\u200blog.dirs=/data".encode(), "write log.dirs"),
    ],
)
def test_unreadable_file_is_rejected_with_the_cause(
    tmp_path: Path, content: bytes, cause: str
) -> None:
    path = tmp_path / "server.properties"
    path.write_bytes(content)
    with pytest.raises(TextFileError, match=f"server.properties: .*{cause}"):
        read_properties(str(path))


def test_empty_file_is_rejected() -> None:
    with pytest.raises(PropertiesError, match="contains no settings"):
        load({})
    assert load({}, ["node.id=3"]).values == {"node.id": "3"}
    assert load(None).values == {}
