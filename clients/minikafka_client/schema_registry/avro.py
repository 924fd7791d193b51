"""Avro with a schema registry, compatible with Confluent's serializers.

They write Avro's binary encoding, except that a schema of type `bytes` goes without its length.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from io import BytesIO
from typing import Any

from minikafka.records.varint import read_varlong, varint
from minikafka_client.errors import ConfigError
from minikafka_client.extras import requires_extra
from minikafka_client.schema_registry.avro_limits import with_checked_unions
from minikafka_client.schema_registry.avro_reading import Resolution
from minikafka_client.schema_registry.avro_types import AvroType, full_name, parse
from minikafka_client.schema_registry.avro_writing import Checks, declaration
from minikafka_client.schema_registry.client import SchemaRegistry
from minikafka_client.schema_registry.reading import Decode, RegistryDeserializer, T
from minikafka_client.schema_registry.schemas import ResolvedSchema, Schema, SchemaSource, as_schema
from minikafka_client.schema_registry.subjects import SubjectNameStrategy, topic_name_strategy
from minikafka_client.schema_registry.writing import DocumentSerializer
from minikafka_client.serialization.interfaces import SerializationContext

with requires_extra("avro"):
    from fastavro import parse_schema, schemaless_reader, schemaless_writer


class AvroSerializer(DocumentSerializer[T]):
    """Writes what fastavro takes, or what `to_dict` turns into that."""

    _schema_type = "AVRO"

    def _record_name(self, document: Any) -> str | None:
        return (
            full_name(document, "") if isinstance(document, dict) and "name" in document else None
        )

    def _compile(self, writer: ResolvedSchema) -> Callable[[Any], bytes]:
        root = parse(writer)
        parsed = _as_record(declaration(root, set(), is_bare=self._validate))
        check = Checks().of(root) if self._validate else None

        def encode(data: Any) -> bytes:
            buffer = BytesIO()
            schemaless_writer(buffer, parsed, {"value": data if check is None else check(data, [])})
            encoded = buffer.getvalue()
            return encoded[read_varlong(encoded, 0)[1] :] if root.kind == "bytes" else encoded

        return encode


class AvroDeserializer(RegistryDeserializer[T]):
    """Reads each record with its writer's schema, resolved to `reader_schema` if one is given.

    With `validate`, bytes behind the value are an error: they betray a wrong schema. With
    `return_record_name`, a record in a union comes as (full name, record).
    """

    _schema_type = "AVRO"

    def __init__(
        self,
        registry: SchemaRegistry,
        reader_schema: SchemaSource | None = None,
        *,
        from_dict: Callable[[Any], T] | None = None,
        validate: bool = True,
        return_record_name: bool = False,
        subject_name_strategy: SubjectNameStrategy = topic_name_strategy,
    ) -> None:
        super().__init__(registry, from_dict, subject_name_strategy)
        self._reader_schema = None if reader_schema is None else as_schema(reader_schema, "AVRO")
        self._reader: AvroType | None = None
        self._validate = validate
        self._return_record_name = return_record_name

    async def prepare(self, payloads: Iterable[bytes], context: SerializationContext) -> None:
        """Also resolves the reader's schema, once. Raises ConfigError if that is not valid."""
        if self._reader is None and (schema := self._reader_schema) is not None:
            resolve = partial(self._registry.with_references, schema, self._subject(context))
            references = (await self._registry.lag.wait_out(resolve)).references
            try:
                self._reader = parse(ResolvedSchema(schema, references))
                _as_record(declaration(self._reader, set(), is_bare=True))
            except Exception as error:
                self._reader = None
                raise ConfigError(f"reader_schema is not valid: {error!r}") from error
        await super().prepare(payloads, context)

    def _compile(self, writer: ResolvedSchema) -> Decode:
        root = parse(writer)
        resolution = Resolution(return_record_name=self._return_record_name)
        parsed = with_checked_unions(_as_record(resolution.of(root, self._reader or root)))

        def decode(payload: bytes) -> Any:
            if root.kind == "bytes":
                payload = varint(len(payload)) + payload
            buffer = BytesIO(payload)
            resolution.limits.reset()
            record: Any = schemaless_reader(buffer, parsed, None)
            if self._validate and (left := len(payload) - buffer.tell()):
                raise ValueError(f"{left} bytes follow the value: not written with this schema")
            return record["value"]

        return decode


def parse_with_references(schema: Schema, references: Mapping[str, Schema]) -> Any:
    """The schema for fastavro. `references` are in the order of their dependencies."""
    root = parse(ResolvedSchema(schema, references))
    return parse_schema(declaration(root, set(), is_bare=False), _ignore_default_error=True)


def _as_record(node: Any) -> Any:
    """The same encoding as a record's only field: fastavro parses all else anew for each value."""
    record = {"type": "record", "name": "_Payload", "fields": [{"name": "value", "type": node}]}
    # fastavro refuses defaults that are valid, and old schemas have some that are not.
    return parse_schema(record, _ignore_default_error=True)
