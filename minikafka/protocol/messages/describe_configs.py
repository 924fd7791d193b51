"""Schemas of the DescribeConfigs API (key 32), which returns the configs of topics, brokers and
other resources, with the source of each value.

- Version 1 replaces `is_default` with `config_source` and optional synonyms (KIP-226).
- Version 3 adds each key's type and, optionally, its documentation (KIP-569).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Int8,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    ignorable,
    since,
)


class DescribeConfigsRequest(Message, api_key=32, versions=(1, 4), flexible=4):
    resources: list[DescribeConfigsResource] = FRESH
    include_synonyms: Bool = False
    include_documentation: Annotated[Bool, since(3)] = False


class DescribeConfigsResource(Struct):
    resource_type: Int8 = 0
    resource_name: String = ""
    # Null selects every config of the resource.
    configuration_keys: list[String] | None = FRESH


class DescribeConfigsResponse(Message, api_key=32, versions=(1, 4), flexible=4):
    throttle_time_ms: Int32 = 0
    results: list[DescribeConfigsResult] = FRESH


class DescribeConfigsResult(Struct):
    error_code: Int16 = 0
    error_message: String | None = ""
    resource_type: Int8 = 0
    resource_name: String = ""
    configs: list[DescribeConfigsResourceResult] = FRESH


class DescribeConfigsResourceResult(Struct):
    name: String = ""
    value: String | None = ""
    read_only: Bool = False
    config_source: Annotated[Int8, ignorable] = -1
    is_sensitive: Bool = False
    synonyms: Annotated[list[DescribeConfigsSynonym], ignorable] = FRESH
    config_type: Annotated[Int8, since(3), ignorable] = 0
    documentation: Annotated[String | None, since(3), ignorable] = ""


class DescribeConfigsSynonym(Struct):
    name: String = ""
    value: String | None = ""
    source: Int8 = 0
