"""Damages a node's files, and runs the commands that the doctor advises."""

import os
import re
import struct
import subprocess
import sys
import time
import zlib
from pathlib import Path

from harness.brokers.broker import PROJECT
from minikafka.doctor import Finding
from minikafka_client import Admin, Consumer, NewTopic, Producer

RECORD_COUNT = 30
PER_SEGMENT = 10
EAGER_CHECK = {
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "200",
    "minikafka.log.check.bytes.per.second": str(100 << 20),
}


async def fill(bootstrap: str, replication_factor: int) -> None:
    """Create the topic orders with one partition, and write three segments of ten records."""
    async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
        configs = {"segment.bytes": 1 << 20}
        await admin.create_topic(NewTopic("orders", 1, replication_factor, configs=configs))
        for _ in range(RECORD_COUNT):
            await producer.send("orders", bytes(100_000))


async def readable_offsets(bootstrap: str) -> list[int]:
    offsets = []
    async with Consumer(bootstrap, "orders", start="earliest") as consumer:
        async for record in consumer:
            offsets.append(record.offset)
            if record.offset >= RECORD_COUNT - 1:
                break
    return offsets


def flip_bit(path: Path, position: int) -> None:
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, position)[0] ^ 1]), position)


def old_message(magic: int, value: bytes) -> bytes:
    """Return a message at offset 0 in the format v0 or v1."""
    timestamp = struct.pack(">q", int(time.time() * 1000)) * magic
    body = bytes([magic, 0]) + timestamp + struct.pack(">ii", -1, len(value)) + value
    return struct.pack(">qiI", 0, 4 + len(body), zlib.crc32(body)) + body


def follow_advice(finding: Finding) -> str:
    """Run the one command in a finding's remedy in a shell, and return its output."""
    (command,) = re.findall("`(.*?)`", finding.remedy)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    return subprocess.check_output(
        ["sh", "-c", command],
        stdin=subprocess.DEVNULL,
        env=os.environ | {"PATH": path},
        cwd=PROJECT,
        text=True,
    )
