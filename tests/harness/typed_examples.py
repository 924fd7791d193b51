"""Type-checks the examples in the SDK's documentation with mypy and pyright, both in strict mode.

`make check` runs this. The examples are checked in a separate directory against the installed
package, as a user's code would be.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.brokers.broker import PROJECT
from harness.documents import client_examples, examples
from harness.guides import blocks

INFERENCE = """
from typing import assert_type

from minikafka_client import Consumer, Producer, Transaction, TransactionHandle, blocking
from minikafka_client.serializers import deserialize_int, serialize_str


async def inferred(bootstrap: str) -> None:
    assert_type(Producer(bootstrap), Producer[bytes, bytes])
    assert_type(Producer(bootstrap, key_serializer=serialize_str), Producer[str, bytes])
    async with Producer(bootstrap, key_serializer=serialize_str).transaction() as handle:
        assert_type(handle, TransactionHandle[str, bytes])
    with blocking.Producer(bootstrap, key_serializer=serialize_str).transaction() as threaded:
        assert_type(threaded, blocking.TransactionHandle[str, bytes])
    _: Transaction = Producer(bootstrap, key_serializer=serialize_str).transaction()
    async for record in Consumer(bootstrap, value_deserializer=deserialize_int):
        assert_type(record.key, bytes | None)
        assert_type(record.value, int | None)
"""
KIT = """
from typing import assert_type

from minikafka.testing import BlockingConsumer, BlockingProducer, connect
from minikafka_client import Admin, Consumer, Producer, RecordMetadata, ShareConsumer
from minikafka_client.serializers import deserialize_int, serialize_str


def plain(bootstrap: str, kafka_producer: BlockingProducer, reader: BlockingConsumer) -> None:
    assert_type(kafka_producer.send("t", b"1"), RecordMetadata)
    with kafka_producer.transaction(reader):
        assert_type(next(iter(reader)).value, bytes | None)
    with connect(Producer, bootstrap) as producer:
        assert_type(producer, BlockingProducer[bytes, bytes])
        producer.flush(timeout_ms=1)
    with connect(Producer, bootstrap, key_serializer=serialize_str) as keyed:
        assert_type(keyed, BlockingProducer[str, bytes])
    with connect(Consumer, bootstrap, "t", value_deserializer=deserialize_int) as consumer:
        assert_type(next(iter(consumer)).value, int | None)
        consumer.commit()
    with connect(ShareConsumer, bootstrap, "t", value_deserializer=deserialize_int) as worker:
        assert_type(worker.next_batch()[0].value, int | None)
        worker.accept(next(iter(worker)))
    with connect(Admin, bootstrap) as admin:
        assert_type(admin.list_topics(), list[str])


async def awaited(bootstrap: str) -> None:
    async with connect(Producer, bootstrap) as producer:
        assert_type(await producer.send("t", b"1"), RecordMetadata)
    async with connect(ShareConsumer, bootstrap, "t", group="g") as worker:
        assert_type((await worker.next_batch())[0].delivery_count, int)
"""


def _programs(docs: Path) -> dict[str, str]:
    """Return the programs of the client's guide. A `py` block needs a package that is missing."""
    shown = (block for page in docs.glob("client/*.md") for block in blocks(page))
    return {str(block.file_name): block.text for block in shown if block.language == "python"}


def main() -> int:
    os.environ["PYRIGHT_PYTHON_IGNORE_WARNINGS"] = "1"  # Skip the version check on PyPI.
    docs = PROJECT / "docs"
    with tempfile.TemporaryDirectory() as directory:
        for name, source in (_programs(docs) | client_examples()).items():
            Path(directory, name).write_text(source)
        # The test kit's example is a pytest test, and tests have no annotations.
        for page in set(docs.glob("reference/api/*.md")) - {docs / "reference/api/testing.md"}:
            source = examples(str(page.relative_to(docs)))
            Path(directory, f"{page.stem}_examples.py").write_text(source)
        Path(directory, "inference.py").write_text(INFERENCE)
        Path(directory, "kit.py").write_text(KIT)
        settings = {"typeCheckingMode": "strict"}
        Path(directory, "pyrightconfig.json").write_text(json.dumps(settings))
        checkers = (
            ("mypy", "--strict", "--cache-dir", str(PROJECT / ".mypy_cache/examples"), "."),
            ("pyright", "--pythonpath", sys.executable),
        )
        codes = [subprocess.call([sys.executable, "-m", *each], cwd=directory) for each in checkers]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
