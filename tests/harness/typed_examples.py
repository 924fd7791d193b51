"""For `make check`: mypy --strict and pyright (strict) on the SDK's documented examples.

They are checked in a directory of their own, against the installed package, as a user's code is.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.broker import PROJECT
from harness.documents import examples

INFERENCE = """
from typing import assert_type

from minikafka_client import Consumer, Producer
from minikafka_client.serializers import deserialize_int, serialize_str


async def inferred(bootstrap: str) -> None:
    assert_type(Producer(bootstrap), Producer[bytes, bytes])
    assert_type(Producer(bootstrap, key_serializer=serialize_str), Producer[str, bytes])
    async for record in Consumer(bootstrap, value_deserializer=deserialize_int):
        assert_type(record.key, bytes | None)
        assert_type(record.value, int | None)
"""


def main() -> int:
    os.environ["PYRIGHT_PYTHON_IGNORE_WARNINGS"] = "1"  # or it asks PyPI for a newer version
    docs = PROJECT / "docs"
    with tempfile.TemporaryDirectory() as directory:
        for page in (docs / "client.md", *docs.glob("client/*.md")):
            source = examples(str(page.relative_to(docs)))
            Path(directory, f"{page.stem.replace('-', '_')}_examples.py").write_text(source)
        Path(directory, "inference.py").write_text(INFERENCE)
        Path(directory, "pyrightconfig.json").write_text(json.dumps({"typeCheckingMode": "strict"}))
        checkers = (("mypy", "--strict", "."), ("pyright", "--pythonpath", sys.executable))
        codes = [subprocess.call([sys.executable, "-m", *each], cwd=directory) for each in checkers]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
