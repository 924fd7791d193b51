"""Converts between JSON text and record data in Avro, Protobuf or JSON Schema format, using the
schemas in a schema registry.

The JSON text that a codec returns for a record can also be used to write that record again. This
package requires the `schema-registry` extra. Each format also requires its own extra when it is
first used.
"""

from minikafka.operations.schema_codecs.codecs import Codec, SchemaCodecs

__all__ = ["Codec", "SchemaCodecs"]
