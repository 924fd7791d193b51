"""Generated classes of edition 2024 keep their types in the serializers and in the commands."""

import asyncio
import json
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from uuid import uuid4

import grpc_tools
import pytest
from harness.schemas.registry_process import RunningRegistry
from harness.schemas.registry_stand_in import read, write
from harness.tools.commands import Commands

from minikafka_client import ConfigError, Producer
from minikafka_client.schema_registry import Schema, SchemaReference, SchemaRegistry
from minikafka_client.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer

UNITS = """edition = "2024"; package NAME;
import "google/protobuf/descriptor.proto";
extend google.protobuf.FieldOptions { string unit = NUMBER; }
"""
SHOP = """edition = "2024"; package NAME;
import option "NAME/my-units.proto";
import option "google/protobuf/cpp_features.proto";
option features.(pb.cpp).string_type = STRING;
local message Money { int64 cents = 1 [(unit) = "cent"]; }
export message Paid { Money amount = 1; }
message Refunded { Money returned = 1; }
"""


@pytest.fixture(scope="module")
def url(shared_broker, tmp_path_factory):
    output = tmp_path_factory.mktemp("registry") / "output"
    with RunningRegistry(shared_broker.bootstrap, output, "--topic", "_schemas-2024") as running:
        yield running.url


def generate(folder, monkeypatch, name, number, *files):
    """Write both files into the package `name`, compile some of them, and import the shop."""
    (folder / name).mkdir()
    for file, text in {"my-units": UNITS, "shop": SHOP}.items():
        text = text.replace("NAME", name).replace("NUMBER", str(number))
        (folder / name / f"{file}.proto").write_text(text)
    included = Path(grpc_tools.__file__).parent / "_proto"
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", f"-I{included}", "--python_out=."]
    subprocess.run([*protoc, *(f"{name}/{each}.proto" for each in files)], cwd=folder, check=True)
    monkeypatch.syspath_prepend(folder)
    return import_module(f"{name}.shop_pb2")


def test_a_record_keeps_its_type(url, shared_broker, tmp_path, monkeypatch):
    async def send():
        async with SchemaRegistry(url) as registry, Producer(shared_broker.bootstrap) as producer:
            reader = ProtobufDeserializer([shop.Paid, shop.Refunded], registry=registry)
            for options in {}, {"auto_register_schemas": False}, {"use_latest_version": True}:
                data = await write(ProtobufSerializer(registry, shop.Paid, **options), paid, topic)
                assert data[5:7] == b"\2\2"
                assert await read(reader, data, topic) == paid
            await producer.send(topic, data)
            return (await registry.get_version(f"{topic}-value")).schema

    topic = f"shop{uuid4().hex}"
    shop = generate(tmp_path, monkeypatch, topic, 50_001, "shop", "my-units")
    paid = shop.Paid(amount={"cents": 500})
    stored = asyncio.run(send())
    assert '[(unit) = "cent"]' in stored.text
    assert [each.name for each in stored.references] == [f"{topic}/my-units.proto"]
    cli, words = Commands(shared_broker.bootstrap), (topic, "--schema-registry", url)
    printed = cli.run("consume", *words, "-eJ").out
    assert json.loads(printed)["value"] == {"amount": {"cents": "500"}}
    cli.run("produce", *words, "-J", "--copy", stdin=printed.encode())
    lines = cli.run("consume", topic, "-eJ").out.splitlines()
    original, copy = (json.loads(each)["value"] for each in lines)
    assert copy == original


async def test_options_without_a_module_need_a_registered_schema(url, tmp_path, monkeypatch):
    topic = f"shop{uuid4().hex}"
    shop = generate(tmp_path, monkeypatch, topic, 50_002, "shop")
    units, text = f"{topic}/my-units.proto", (tmp_path / topic / "shop.proto").read_text()
    async with SchemaRegistry(url) as registry:
        with pytest.raises(ConfigError, match=r"my_units_pb2.*use_latest_version=True"):
            await write(ProtobufSerializer(registry, shop.Paid), shop.Paid(), topic)
        await registry.register(units, Schema((tmp_path / units).read_text(), "PROTOBUF"))
        references = [SchemaReference(units, units, 1)]
        await registry.register(f"{topic}-value", Schema(text, "PROTOBUF", references))
        latest = ProtobufSerializer(registry, shop.Paid, use_latest_version=True)
        assert (await write(latest, shop.Paid(), topic))[5:] == b"\2\2"
