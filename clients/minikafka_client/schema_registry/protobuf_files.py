"""Finds the `.proto` files that a schema imports. The built-in ones need no schema reference.

The serializer, the registry and the tools that decode records all take the built-in files from
here. They are the files in Google's two folders, and Confluent's files. Those are written as
descriptors, because only the registry can run protoc.
"""

import re
from contextlib import suppress
from importlib import import_module  # noqa: TID251  # A schema names the modules.
from typing import Any, Final

from minikafka_client.errors import ConfigError
from minikafka_client.extras import requires_extra

with requires_extra("protobuf"):
    from google.protobuf import text_format
    from google.protobuf.descriptor_pb2 import FileDescriptorProto

IN_EVERY_REGISTRY: Final = frozenset(
    f"{folder}/{name}.proto"
    for folder, names in {
        "confluent": "meta type/decimal type/variant",
        "google/protobuf": "any api descriptor duration empty field_mask source_context struct "
        "timestamp type wrappers",
        "google/type": "calendar_period color date datetime dayofweek decimal expr fraction "
        "interval latlng money month phone_number postal_address quaternion timeofday",
    }.items()
    for name in names.split()
)
"""The built-in files that Confluent's registry has too. A serializer registers all other files."""

_META_OPTIONS: Final = "".join(
    f"""extension {{ name: "{target}_meta" number: 1088 type_name: "Meta"
        extendee: ".google.protobuf.{target.title().replace("_", "")}Options" }}"""
    for target in ("file", "message", "field", "enum", "enum_value")
)
CONFLUENT_FILES: Final = {
    "confluent/meta.proto": """package: "confluent" dependency: "google/protobuf/descriptor.proto"
        message_type { name: "Meta"
          field { name: "doc" number: 1 type: TYPE_STRING }
          field { name: "params" number: 2 type_name: "ParamsEntry" label: LABEL_REPEATED }
          field { name: "tags" number: 3 type: TYPE_STRING label: LABEL_REPEATED }
          field { name: "rules" number: 4 type_name: "Rule" label: LABEL_REPEATED }
          nested_type { name: "ParamsEntry" options { map_entry: true }
            field { name: "key" number: 1 type: TYPE_STRING }
            field { name: "value" number: 2 type: TYPE_STRING } } }
        message_type { name: "Rule"
          field { name: "name" number: 1 type: TYPE_STRING }
          field { name: "doc" number: 2 type: TYPE_STRING }
          field { name: "expr" number: 3 type: TYPE_STRING }
          field { name: "sql" number: 4 type: TYPE_STRING } }"""
    + _META_OPTIONS,
    "confluent/type/decimal.proto": """package: "confluent.type" message_type { name: "Decimal"
        field { name: "value" number: 1 type: TYPE_BYTES }
        field { name: "precision" number: 2 type: TYPE_UINT32 }
        field { name: "scale" number: 3 type: TYPE_INT32 } }""",
    "confluent/type/variant.proto": """package: "confluent.type" message_type { name: "Variant"
        field { name: "metadata" number: 1 type: TYPE_BYTES }
        field { name: "value" number: 2 type: TYPE_BYTES } }""",
    # Confluent's Python client also knows the decimal type under this path.
    "confluent/types/decimal.proto": """dependency: "confluent/type/decimal.proto"
        public_dependency: 0""",
}
_GOOGLE_FILE: Final = re.compile(r"google/(protobuf|type)(/[a-z_]+)+\.proto")


def built_in_file(name: str) -> FileDescriptorProto:
    """Return the descriptor of a built-in file.

    The descriptor is empty if the file is not built in or not installed. That is enough for a
    schema that uses only the options that the file defines.
    """
    if _GOOGLE_FILE.fullmatch(name):
        with suppress(ImportError):
            module = import_module(_module_of(name))
            return FileDescriptorProto.FromString(module.DESCRIPTOR.serialized_pb)
    empty = FileDescriptorProto(name=name, syntax="proto3")
    return text_format.Parse(CONFLUENT_FILES.get(name, ""), empty)


def imported_files(file: Any) -> list[Any]:
    """Return the imports of a generated file that need a schema reference, or raise ConfigError."""
    declared = FileDescriptorProto.FromString(file.serialized_pb)
    for_options = [
        _options_file(file, name)
        for name in getattr(declared, "option_dependency", ())  # Older libraries lack the field.
        # A registry that knows `import option` also has the files with the features of editions.
        if name not in IN_EVERY_REGISTRY and not name.startswith("google/protobuf/")
    ]
    return [each for each in file.dependencies if each.name not in IN_EVERY_REGISTRY] + for_options


def _options_file(importer: Any, name: str) -> Any:
    """Return the file of an `import option`, which generated code does not load."""
    with suppress(KeyError):
        return importer.pool.FindFileByName(name)
    try:
        return import_module(_module_of(name)).DESCRIPTOR
    except ImportError as error:
        raise ConfigError(
            f"{importer.name} imports options from {name}, which cannot be registered ({error}): "
            "generate that module, or register the schema and pass use_latest_version=True"
        ) from error


def _module_of(name: str) -> str:
    """Return the name of the Python module that protoc generates for a file."""
    return name.removesuffix(".proto").replace("-", "_").replace("/", ".") + "_pb2"
