"""Compiles a Protobuf schema and its references into descriptors with protoc.

To keep a schema from reading arbitrary files, protoc is given no import directory. Instead, each
importable name is mapped to exactly one file, which is either a built-in `.proto` file or a
numbered temporary file.
"""

import binascii
import re
from base64 import b64decode
from collections.abc import Mapping, Sequence
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import grpc_tools  # type: ignore[import-untyped]  # It has no stubs.
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from minikafka.registry.formats.limits import MAX_DEPTH, MAX_TOTAL_BYTES, check_name_length
from minikafka.registry.formats.protobuf.names import messages_in
from minikafka.registry.formats.protobuf.protoc_process import MESSAGES_FILE, shared_process
from minikafka.registry.formats.schema import (
    Dependency,
    InvalidSchemaError,
    SchemaTooLargeError,
    inside,
)
from minikafka_client.schema_registry.protobuf_files import CONFLUENT_FILES, built_in_file

_ROOT_NAME: Final = "<schema>"
_MAX_DESCRIPTOR_BYTES: Final = 4 * MAX_TOTAL_BYTES
_MAX_ERROR_COUNT: Final = 5
_BASE64: Final = re.compile(r"[A-Za-z0-9+/\r\n]+=*")
_PATH_SEGMENT: Final = re.compile(r"(?!\.\.?\Z)[^\x00-\x1f\\:;=<>]+")
_WARNING: Final = re.compile(r"\S* ?warning: |WARNING: |[IW]\d{4} ")
_LOG_PREFIX: Final = re.compile(r"^E\d{4} [^\]]*\]")
_TOKEN: Final = re.compile(
    r"""(?P<map_entry>\boption\s+map_entry\s*=\s*true\s*;)|(?P<open>[{<\[])|(?P<close>[}>\]])"""
    r"""|"(?:[^"\\\n]++|\\.)*+"?|'(?:[^'\\\n]++|\\.)*+'?|//[^\n]*|/\*.*?(?:\*/|\Z)""",
    re.DOTALL,
)
_META_FILE: Final = "confluent/meta.proto"
_META_OPTION: Final = re.compile(r"\(\s*\.?confluent\.\w+_meta\s*\)")
_META_IMPORT: Final = re.compile(
    rf"""(^|;)[ \t]*import\s*((public|option)\s*)?["']{_META_FILE}""", re.MULTILINE
)
_MAP_ENTRY_MARK: Final = 536_870_909
"""Java's serializer writes maps with `option map_entry = true`, which protoc refuses in text.

The option is replaced by a reservation of this field number, and restored in the descriptor.
"""


def compile_schema(text: str, dependencies: Sequence[Dependency]) -> list[FileDescriptorProto]:
    """Compile a Protobuf schema. Return the descriptors of all files that it imports, followed by
    its own descriptor.
    """
    sources: dict[str, str | FileDescriptorProto] = {}
    for dependency in dependencies:
        with inside(dependency):
            if not all(_PATH_SEGMENT.fullmatch(part) for part in dependency.name.split("/")):
                raise InvalidSchemaError(
                    "The name of a reference must be a relative path without '.' or '..'."
                )
            sources[dependency.name] = _source(dependency.name, dependency.text)
    sources[_ROOT_NAME] = _source(_ROOT_NAME, text)
    with TemporaryDirectory(prefix="minikafka-protoc-") as directory:
        try:
            files = _run_protoc(Path(directory), sources)
        except InvalidSchemaError as error:
            # Kafka Connect uses Confluent's options without importing them. This is only a second
            # attempt, because other schemas get these options from a file with another name.
            if not _META_OPTION.search(str(error)):
                raise
            for name, each in sources.items():
                if (
                    isinstance(each, str)
                    and _META_OPTION.search(each)
                    and not _META_IMPORT.search(each)
                ):
                    sources[name] = f'{each}\nimport "{_META_FILE}";'
            files = _run_protoc(Path(directory), sources)
    for file in files:
        _check_names(file)
        _restore_map_entries(file)
    return files


def _source(name: str, text: str) -> str | FileDescriptorProto:
    if not _BASE64.fullmatch(text.strip()):
        # For protoc, a carriage return does not end a comment.
        return _prepared(text if "\n" in text.strip() else text.replace("\r", "\n"))
    try:
        file = FileDescriptorProto.FromString(b64decode(text.strip() + "=="))
    except binascii.Error, DecodeError:
        file = FileDescriptorProto()
    if not file.ListFields() or len(UnknownFieldSet(file)):
        raise InvalidSchemaError(
            "The schema is neither Protobuf text nor a FileDescriptorProto in base64."
        )
    file.name = name
    file.ClearField("source_code_info")
    return file


def _prepared(text: str) -> str:
    depth = 0

    def scan(match: re.Match[str]) -> str:
        nonlocal depth
        depth += (match.lastgroup == "open") - (match.lastgroup == "close")
        if depth > MAX_DEPTH:
            raise SchemaTooLargeError(f"The schema is nested more than {MAX_DEPTH} levels deep.")
        return f"reserved {_MAP_ENTRY_MARK};" if match.lastgroup == "map_entry" else match[0]

    return _TOKEN.sub(scan, text)


def _check_names(file: FileDescriptorProto) -> None:
    for name, _ in messages_in(file):
        check_name_length(name[1:])
    for service in file.service:
        check_name_length(service.name)


def _restore_map_entries(file: FileDescriptorProto) -> None:
    for _, message in messages_in(file):
        reserved = [(each.start, each.end - 1) for each in message.reserved_range]
        if reserved == [(_MAP_ENTRY_MARK, _MAP_ENTRY_MARK)]:
            message.ClearField("reserved_range")
            message.options.map_entry = True


def _run_protoc(
    directory: Path, sources: Mapping[str, str | FileDescriptorProto]
) -> list[FileDescriptorProto]:
    paths = {name: path for name, path in _google_sources().items() if name not in sources}
    descriptors = FileDescriptorSet(file=map(built_in_file, CONFLUENT_FILES.keys() - sources))
    for number, (name, source) in enumerate(sources.items()):
        if isinstance(source, str):
            paths[name] = f"{number}.source"
            (directory / paths[name]).write_bytes(source.encode())
        else:
            descriptors.file.append(source)
    arguments = [f"--proto_path={name}={path}" for name, path in paths.items()]
    (directory / "input").write_bytes(descriptors.SerializeToString())
    arguments.append("--descriptor_set_in=input")
    arguments += ["--descriptor_set_out=output", "--include_imports", "--retain_options"]
    status = shared_process().run(directory, [*arguments, _ROOT_NAME])
    if status is None:
        raise InvalidSchemaError("protoc crashed, or exceeded its limit of time or memory.")
    if status != 0:
        names = {path: name for name, path in paths.items()}
        raise InvalidSchemaError(_errors(directory / MESSAGES_FILE, names))
    if (directory / "output").stat().st_size > _MAX_DESCRIPTOR_BYTES:
        raise SchemaTooLargeError(
            f"The compiled Protobuf schema is larger than {_MAX_DESCRIPTOR_BYTES:,} bytes."
        )
    try:
        return list(FileDescriptorSet.FromString((directory / "output").read_bytes()).file)
    except DecodeError as error:
        raise InvalidSchemaError(f"The descriptor of the schema is unreadable: {error}") from None


def _errors(messages: Path, names: Mapping[str, str]) -> str:
    """Return the first few error messages from protoc's output, as one string.

    The paths of temporary files are replaced by the names under which the schema imports them.
    """
    errors: list[str] = []
    with messages.open(encoding="utf-8", errors="replace") as lines:
        for line in lines:
            if not _WARNING.match(line):
                error = _LOG_PREFIX.sub("", line).strip()
                path, colon, rest = error.partition(":")
                errors.append(names.get(path, path) + colon + rest)
            if len(errors) == _MAX_ERROR_COUNT:
                break
    return " ".join(errors) or "protoc refused the schema."


@cache
def _google_sources() -> Mapping[str, str]:
    directories = {"google/protobuf": Path(grpc_tools.__file__).parent / "_proto/google/protobuf"}
    # The package googleapis-common-protos has these files.
    if (spec := find_spec("google.type")) and spec.submodule_search_locations:
        directories["google/type"] = Path(next(iter(spec.submodule_search_locations)))
    return {
        f"{prefix}/{path.relative_to(directory).as_posix()}": str(path)
        for prefix, directory in directories.items()
        for path in sorted(directory.rglob("*.proto"))
    }
