"""Parses a Protobuf schema, given as text or as a descriptor in base64, with its references."""

from base64 import b64encode
from collections.abc import Sequence
from dataclasses import dataclass

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from minikafka.registry.formats.limits import bounded_reasons
from minikafka.registry.formats.protobuf.compatibility import differences
from minikafka.registry.formats.protobuf.compiler import compile_schema
from minikafka.registry.formats.protobuf.printing import print_file
from minikafka.registry.formats.schema import Dependency, ParsedSchema, type_changed


@dataclass(frozen=True, eq=False, repr=False)
class ProtobufSchema:
    schema_type = "PROTOBUF"
    text: str
    files: Sequence[FileDescriptorProto]
    """The imported files, followed by the schema itself."""

    def formatted(self, format: str) -> str:
        if format != "serialized":
            return self.text
        file = FileDescriptorProto()
        file.CopyFrom(self.files[-1])
        file.name = "default"
        return b64encode(file.SerializeToString()).decode()

    def incompatibilities(self, writer: ParsedSchema, *, lenient: bool = False) -> list[str]:
        if not isinstance(writer, ProtobufSchema):
            return [type_changed(self, writer)]
        return bounded_reasons(lambda: differences(self.files, writer.files))


def parse(
    text: str, dependencies: Sequence[Dependency], *, normalize: bool, strict: bool
) -> ParsedSchema:
    """Parse a schema. `strict` has no effect, because protoc has no lenient mode."""
    files = compile_schema(text, dependencies)
    printed = print_file(files, normalize=normalize)
    if printed != text:
        # Only the text is stored, so it must compile, and the descriptor must be derived from it.
        files = compile_schema(printed, dependencies)
    return ProtobufSchema(printed, files)
