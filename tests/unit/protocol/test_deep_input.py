"""Input that is nested beyond Python's recursion limit gets the reader's usual error."""

import json

import pytest

from minikafka.server.node.configuration import load
from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.tls.principal_mapper import SslPrincipalMapper
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.resources import validate_client_metrics_configs
from minikafka_client import Consumer
from minikafka_client.errors import ConfigError, SchemaRegistryError
from minikafka_client.schema_registry import Schema, SchemaRegistry
from minikafka_client.schema_registry.avro import AvroSerializer
from minikafka_client.schema_registry.client import _follow_references
from minikafka_client.schema_registry.json_schema import validating_parser
from minikafka_client.schema_registry.schemas import (
    RegisteredSchema,
    ResolvedSchema,
    SchemaReference,
)
from minikafka_client.schema_registry.transport import _read_response

DEEP_JSON = "[" * 200_000 + "]" * 200_000
patterns = pytest.mark.parametrize(
    "pattern", ["(" * 2_000 + ")" * 2_000, "a{99999999999999999999}"], ids=["deep", "long"]
)


@patterns
def test_pattern_of_client_metrics_is_refused(pattern: str) -> None:
    with pytest.raises(SettingError, match="Illegal client matching pattern"):
        validate_client_metrics_configs({"match": f"client_id={pattern}"})


@patterns
def test_principal_mapping_rule_is_refused(pattern: str) -> None:
    with pytest.raises(SecurityConfigError, match=r"nested too deeply|too large"):
        SslPrincipalMapper(f"RULE:{pattern}/a/")


@patterns
def test_pattern_of_a_config_provider_is_refused(pattern: str) -> None:
    given = {
        "config.providers": "e",
        "config.providers.e.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        "config.providers.e.param.allowlist.pattern": pattern,
    }
    with pytest.raises(SettingError, match="invalid regular expression"):
        load(given)


@patterns
def test_pattern_of_a_consumer_is_refused(pattern: str) -> None:
    with pytest.raises(ConfigError, match="not a valid regular expression"):
        Consumer("localhost:9092", pattern=pattern)


@patterns
def test_pattern_of_a_json_schema_is_refused(pattern: str) -> None:
    schema = Schema(json.dumps({"pattern": pattern}), "JSON")
    with pytest.raises(ValueError, match=r"nested too deeply|too large"):
        validating_parser(ResolvedSchema(schema, {}))


def test_schema_of_a_serializer_is_refused() -> None:
    with pytest.raises(ConfigError, match="the schema is not JSON"):
        AvroSerializer(SchemaRegistry("http://localhost:8081"), DEEP_JSON)


def test_json_schema_refuses_a_document_wherever_the_stack_ends() -> None:
    schema = Schema('{"if": {"type": "array"}, "then": {"items": {"$ref": "#"}}}', "JSON")
    parse = validating_parser(ResolvedSchema(schema, {}))

    def parse_below(frames: int) -> object:
        return parse_below(frames - 1) if frames else parse(b"[" * 600 + b"]" * 600)

    for frames in range(12):  # For some of these, the limit is reached in an extension module.
        with pytest.raises(ValueError, match="the document is nested too deeply"):
            parse_below(frames)


def test_response_of_a_registry_is_refused() -> None:
    with pytest.raises(SchemaRegistryError, match="not from a schema registry"):
        _read_response("GET /subjects", 200, bytearray(DEEP_JSON.encode()))


async def test_long_chain_of_references_is_resolved() -> None:
    def referring_to(number: int) -> Schema:
        name = str(number)
        return Schema("{}", references=[SchemaReference(name, name, 1)] if number >= 0 else [])

    async def fetch(subject: str, version: int) -> RegisteredSchema:
        return RegisteredSchema(subject, version, 1, referring_to(int(subject) - 1))

    resolved = await _follow_references(referring_to(1_999), None, fetch)
    assert list(resolved.items()) == [(str(n), referring_to(n - 1)) for n in range(2_000)]
