"""Registers Protobuf schemas with the fake registry, as text and as the descriptor of protoc."""

import subprocess
import sys
from base64 import b64encode
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorSet

from harness.registry_stand_in import StandIn, Version
from minikafka_client.schema_registry import SchemaReference


def add_protobuf(registry: StandIn, folder: Path, files: dict[str, str]) -> Version:
    """Register each text under its subject, with references to the earlier ones, and return the
    version of the last one.
    """
    for subject, text in files.items():
        (folder / subject).write_text(text)
    command = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "-oall.bin", *files]
    subprocess.run(command, cwd=folder, check=True)
    for file in FileDescriptorSet.FromString((folder / "all.bin").read_bytes()).file:
        imports = [SchemaReference(name, name, 1) for name in file.dependency if name in files]
        version = registry.add(file.name, files[file.name], "PROTOBUF", imports)
        version["serialized"] = b64encode(file.SerializeToString()).decode()
    return version
