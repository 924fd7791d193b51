"""Serializers work with a `SchemaRegistry` subclass that has the method signatures of 0.2.0."""

import json

from minikafka_client.schema_registry import (
    RegisteredSchema,
    Schema,
    SchemaReference,
    SchemaRegistry,
)
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
from minikafka_client.serialization.interfaces import SerializationContext

CONTEXT = SerializationContext("orders", "value")
MONEY = Schema(
    json.dumps({"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "int"}]})
)
ORDER = Schema(
    json.dumps({"type": "record", "name": "Order", "fields": [{"name": "price", "type": "Money"}]}),
    references=[SchemaReference("Money", "money", 1)],
)


class InMemory(SchemaRegistry):
    def __init__(self):
        self.asked = []

    async def register(self, subject, schema, *, normalize=False):
        return 7

    async def get_schema(self, schema_id):
        self.asked.append(schema_id)
        return ORDER

    async def get_version(self, subject, version="latest"):
        return RegisteredSchema(subject, version, 6, MONEY)


class WithOwnReferences(InMemory):
    get_version = None

    async def resolve_references(self, schema):
        return {"Money": MONEY}


async def test_serializers_use_the_methods_of_a_registry_subclass():
    for registry in (InMemory(), WithOwnReferences()):
        order = {"price": {"cents": 5}}
        data = (await AvroSerializer(registry, ORDER).bind(CONTEXT))(order)
        reader = AvroDeserializer(registry)
        await reader.prepare([data], CONTEXT)
        assert (reader.deserialize(data, CONTEXT), registry.asked) == (order, [7])
