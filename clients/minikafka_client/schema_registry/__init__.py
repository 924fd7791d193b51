"""A client for Confluent's Schema Registry API. See docs/client/serializers.md.

The serializers are in the modules `avro`, `protobuf` and `json_schema`. Each module needs an
optional extra to be installed.
"""

from minikafka_client.schema_registry.client import SchemaRegistry
from minikafka_client.schema_registry.schemas import RegisteredSchema, Schema, SchemaReference
from minikafka_client.schema_registry.subjects import (
    SubjectNameStrategy,
    record_name_strategy,
    topic_name_strategy,
    topic_record_name_strategy,
)

__all__ = [
    "RegisteredSchema",
    "Schema",
    "SchemaReference",
    "SchemaRegistry",
    "SubjectNameStrategy",
    "record_name_strategy",
    "topic_name_strategy",
    "topic_record_name_strategy",
]
