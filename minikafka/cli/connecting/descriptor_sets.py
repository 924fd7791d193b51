"""Loads the Protobuf descriptor set that `--proto` names, for `consume` and `produce`."""

from __future__ import annotations

from argparse import Namespace
from pathlib import Path
from typing import TYPE_CHECKING

from minikafka.cli.connecting.schema_registry import names_registry, registry_extra
from minikafka.cli.exits import UsageError
from minikafka_client.extras import requires_extra

if TYPE_CHECKING:
    from minikafka.operations.schema_codecs import Codec
    from minikafka.operations.schema_codecs.documents import Part


def local_codecs(options: Namespace) -> dict[Part, Codec]:
    """Return a codec for each part of a record that `--proto` applies to, or raise UsageError."""
    if options.proto is None:
        return {}
    names: dict[Part, str | None] = {"key": options.key_message, "value": options.value_message}
    if not any(names.values()):
        raise UsageError("--proto needs --value-message or --key-message")
    of_registry = ("decode", "encode", "_subject", "_version", "_schema_id")
    given = (name for name, value in vars(options).items() if value is not None)
    if names_registry(options) or any(name.endswith(of_registry) for name in given):
        raise UsageError("--proto cannot be combined with the options for a schema registry")
    with registry_extra(), requires_extra("protobuf"):
        from minikafka.operations.schema_codecs import Codec, protobuf  # noqa: PLC0415  # It needs an extra.
    try:
        data = Path(options.proto).read_bytes()
        return {
            part: Codec(None, "PROTOBUF", protobuf.LocalProtobufFormat(data, name))
            for part, name in names.items()
            if name is not None
        }
    except (OSError, ValueError) as error:
        raise UsageError(f"--proto {options.proto}: {getattr(error, 'strerror', error)}") from None
