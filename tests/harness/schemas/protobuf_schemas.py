"""A Protobuf schema with imports, as text and as the descriptors that protoc makes of that text."""

from base64 import b64encode

from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from harness.schemas.registry_stand_in import StandIn, Version
from minikafka_client.schema_registry import SchemaReference

_MONEY = 'syntax = "proto3"; message Money { int64 cents = 1; }'
_MONEY_DESCRIPTOR = """
    name: "default" syntax: "proto3"
    message_type { name: "Money" field { name: "cents" number: 1 type: TYPE_INT64 } }
"""
_SHOP = """
    syntax = "proto3"; package shop;
    import "money.proto"; import "google/protobuf/timestamp.proto"; import "confluent/meta.proto";
    message Ping {}
    message Order {
      map<string, int32> tags = 1;
      enum State { NEW = 0; PAID = 1; }
      message Line { Money unit_price = 1; State state = 2; google.protobuf.Timestamp at = 3; }
    }
"""
_SHOP_DESCRIPTOR = """
    name: "default" syntax: "proto3" package: "shop"
    dependency: ["money.proto", "google/protobuf/timestamp.proto", "confluent/meta.proto"]
    message_type { name: "Ping" }
    message_type {
      name: "Order"
      field { name: "tags" number: 1 label: LABEL_REPEATED type_name: "TagsEntry" }
      enum_type { name: "State" value { name: "NEW" number: 0 } value { name: "PAID" number: 1 } }
      nested_type {
        name: "TagsEntry" options { map_entry: true }
        field { name: "key" number: 1 type: TYPE_STRING }
        field { name: "value" number: 2 type: TYPE_INT32 }
      }
      nested_type {
        name: "Line"
        field { name: "unit_price" number: 1 type_name: "Money" }
        field { name: "state" number: 2 type_name: "State" }
        field { name: "at" number: 3 type_name: "google.protobuf.Timestamp" }
      }
    }
"""


def add_shop_schema(registry: StandIn, subject: str) -> Version:
    """Register a schema with the messages `shop.Ping`, `shop.Order` and `shop.Order.Line`."""
    money = registry.add("money", _MONEY, "PROTOBUF")
    shop = registry.add(subject, _SHOP, "PROTOBUF", [SchemaReference("money.proto", "money", 1)])
    for version, descriptor in ((money, _MONEY_DESCRIPTOR), (shop, _SHOP_DESCRIPTOR)):
        file = text_format.Parse(descriptor, FileDescriptorProto())
        version["serialized"] = b64encode(file.SerializeToString()).decode()
    return shop
