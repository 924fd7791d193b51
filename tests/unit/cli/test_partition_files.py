"""Tests reading offset files and plans from Kafka's tools, rpk, editors and spreadsheets."""

from pathlib import Path

import pytest

from minikafka.cli.exits import ToolError
from minikafka.cli.notation.partition_files import read_offsets, read_replicas

OFFSETS = {("orders", 0): 7, ("orders", 1): 12345678901}


def saved(folder: Path, content: str | bytes) -> str:
    path = folder / "file"
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return str(path)


@pytest.mark.parametrize(
    "content",
    [
        "orders,0,7\norders,1,12345678901\n\n",
        "offset,partition,topic,note\n7,0,orders,a b\n12345678901,1,orders,c\n",
        "sep=;\r\norders;0;7\r\norders;1;12345678901\r\n",
        "\ufeffsep=|\norders|0|7\norders|1|12345678901",
        "orders 0 7\norders   1 12345678901",
        "\ufeffTopic;Partition;Offset\r\norders;0;7\r\n;;\r\norders;1;12345678901\r\n",
        "orders\t0\t7\rorders\t1\t12345678901\r",
        'offset,topic,partition\n7, "orders", 0,\n"12345678901","orders","1"\n',
        "# saved today\norders,0,7\norders,1,12345678901\n".encode("utf-16"),
        '"a;1, b",orders,0,7\nother,orders,0,9\n"a;1, b",orders,1,12345678901\n',
        '{"partitions": [{"topic": "orders", "partition": 0, "offset": 7},'
        '{"topic": "orders", "partition": 1, "offset": 12345678901}], "version": 1}',
    ],
)
def test_offset_file_formats_are_accepted(tmp_path: Path, content: str | bytes) -> None:
    assert read_offsets(saved(tmp_path, content), "a;1, b") == OFFSETS


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (
            "orders,0,7\norders,1,1.23457E+10\n",
            "line 2: the offset must be .*, not '1.23457E\\+10'",
        ),
        (
            "orders,0,7\norders,1,12,345\n",
            "line 2 does not have the columns topic,partition,offset",
        ),
        ("orders,0,7\norders,0,8\n", "line 2: orders-0 is listed twice"),
        ("orders,0,-1\n", "must be an integer of at least 0"),
        ("other,orders,0,7\n", "only has offsets of other;"),
        ('{"partitions": [{"topic": "orders", "partition": true, "offset": 1}]}', "entry 1"),
        ('{"partitions": ', "line 1 column"),
        ("[]", 'expected {"partitions"'),
        ("\n", "is empty"),
    ],
)
def test_ambiguous_or_invalid_files_are_rejected(
    tmp_path: Path, content: str, message: str
) -> None:
    with pytest.raises(ToolError, match=message):
        read_offsets(saved(tmp_path, content), "billing")


def test_reassignment_plan_of_kafkas_tool_is_accepted(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    entry = '{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":%s,"log_dirs":%s}]}'
    for directories, is_warned in (('["any","any"]', False), ('["/disk1","/disk2"]', True)):
        assert read_replicas(saved(tmp_path, entry % ("[2,1]", directories))) == {("t", 0): [2, 1]}
        assert ("log_dirs is ignored" in capsys.readouterr().err) == is_warned
    for replicas in ("[1,1]", "[]", '"1,2"'):
        with pytest.raises(ToolError, match="entry 1"):
            read_replicas(saved(tmp_path, entry % (replicas, "[]")))


def test_the_saved_output_of_kafkas_tool_is_a_plan(tmp_path: Path) -> None:
    plan = '{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[%d]}]}'
    current = f"Current partition replica assignment\r\n{plan % 1}\r\n\r\n"
    generated = f"{current}Proposed partition reassignment configuration\r\n{plan % 2}\r\n"
    assert read_replicas(saved(tmp_path, generated)) == {("t", 0): [2]}
    assert read_replicas(saved(tmp_path, current + "Save this to use")) == {("t", 0): [1]}
