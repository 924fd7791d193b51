"""The table in docs/reference/protocol.md and the printed tables match the schemas in the code."""

from pathlib import Path

import pytest

from minikafka.protocol.__main__ import main
from minikafka.protocol.api_table import api_table
from minikafka.protocol.catalogue import message_classes

DOCUMENT = Path(__file__).parents[2] / "docs" / "reference" / "protocol.md"


def section(name: str) -> str:
    text = DOCUMENT.read_text()
    return text.split(f"<!-- {name} -->\n")[1].split("<!-- end -->")[0]


def test_the_table_of_apis_is_up_to_date() -> None:
    assert section("apis") == api_table()


def test_the_command_prints_every_other_schema(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["table"]) == 0
    rows = capsys.readouterr().out.removeprefix(api_table()).strip().splitlines()[2:]
    others = [name for name in message_classes() if not name.endswith(("Request", "Response"))]
    assert sorted(row.split()[1] for row in rows) == sorted(others)
    assert "| OffsetCommitValue | 1 | 0–4 | 4+ | records.group.offset_commit_value |" in rows
