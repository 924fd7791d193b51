"""Converts between JSON text and the Avro, Protobuf or JSON Schema data of a schema registry.

The text that a codec returns for a record is also valid input for writing that record again. The
package needs the `schema-registry` extra, and each format's extra once that format is used.
"""

from minikafka.operations.schema_codecs.codecs import Codec, SchemaCodecs

__all__ = ["Codec", "SchemaCodecs"]
