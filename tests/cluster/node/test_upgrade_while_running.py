"""Running processes keep using their original code after `pip install -U` has replaced it."""

import importlib.util
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.any_message import error_codes, request_of
from harness.protocol.peer import NOW_MS, Peer, Topic
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.produce import ProduceRequest
from minikafka.records.builder import build_batch
from minikafka.records.compression import CODEC_MODULES, Codec
from minikafka.server.api.served_apis import served_apis

OTHER_VERSION = "raise ImportError('this is another version')\n"
ACLS = {ApiKey.DESCRIBE_ACLS, ApiKey.CREATE_ACLS, ApiKey.DELETE_ACLS}


def replace(installed: Path) -> None:
    for source in installed.rglob("*.py"):
        source.write_text(OTHER_VERSION)


@pytest.fixture
def installed(tmp_path: Path) -> Path:
    """A copy of every package whose modules are imported lazily."""
    directory = tmp_path / "site-packages"
    for package in ("minikafka", "minikafka_client", *CODEC_MODULES):
        spec = importlib.util.find_spec(package.partition(".")[0])
        assert spec is not None
        assert spec.origin is not None
        shutil.copytree(Path(spec.origin).parent, directory / spec.name)
    return directory


@pytest.fixture
def broker(tmp_path: Path, installed: Path) -> Iterator[RunningBroker]:
    settings = {"minikafka.log.level": "DEBUG"}
    with RunningBroker(tmp_path / "1", settings, packages=installed) as running:
        wait_until(lambda: "modules are pinned" in running.output_file.read_text())
        yield running


@pytest.mark.slow
@pytest.mark.parametrize("upgrade", [replace, shutil.rmtree])
def test_broker_serves_every_api_after_its_files_are_replaced(
    broker: RunningBroker, installed: Path, upgrade: Callable[[Path], None]
) -> None:
    upgrade(installed)
    with Peer(broker.host, broker.port) as peer:
        # The broker needs the codec packages to recompress this batch.
        topic = Topic.create(peer, "topic", configs={"compression.type": "zstd"})
        assert topic.produce(batch(Codec.LZ4)).error_code == ErrorCode.NONE
    ask_all(broker.host, broker.port, served_apis())
    ask_all(broker.host, broker.controller_port, served_apis(controller=True))
    output = broker.output_file.read_text()
    assert not re.search("another version|No module|Traceback", output), output


def ask_all(host: str, port: int, apis: Mapping[ApiKey, tuple[int, int]]) -> None:
    for key, (_, version) in apis.items():
        request = request_of(key, version)
        if isinstance(request, ProduceRequest):
            request.acks = 1  # With acks=0 there would be no response.
        with Peer(host, port) as peer:
            if key in ACLS:
                peer.send(request, version)  # The request is invalid, so the broker disconnects.
                assert peer.is_closed()
            else:
                assert ErrorCode.UNKNOWN_SERVER_ERROR not in error_codes(
                    peer.call(request, version)
                )


def batch(codec: Codec) -> bytes:
    return build_batch([(NOW_MS, b"k", b"value", ())], codec=codec)


def test_consumer_keeps_reading_after_its_files_are_replaced(
    broker: RunningBroker, installed: Path, tmp_path: Path
) -> None:
    imports = tmp_path / "imports"  # `python -v` reports each completed import on stderr.
    with Peer(broker.host, broker.port) as peer, imports.open("w") as stderr:
        topic = Topic.create(peer, "topic")
        consumer = subprocess.Popen(
            [sys.executable, "-v", "-m", "minikafka.cli.main", "consume", "topic", "-c", "2"],
            stdout=subprocess.PIPE,
            stderr=stderr,
            cwd=installed,
            env={**os.environ, "MINIKAFKA_BOOTSTRAP_SERVER": broker.bootstrap},
        )
        with consumer:
            wait_until(
                lambda: all(f"import {name!r}" in imports.read_text() for name in CODEC_MODULES)
            )
            replace(installed)
            for codec in (Codec.LZ4, Codec.ZSTD):
                assert topic.produce(batch(codec)).error_code == ErrorCode.NONE
            assert consumer.communicate(timeout=TIMEOUT_S)[0] == b"value\n" * 2
            assert consumer.returncode == 0
