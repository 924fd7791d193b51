"""Tests of how the dispatcher treats malformed requests and failing handlers."""

import asyncio
from typing import Any

import pytest

from minikafka.protocol.apis import (
    ADVERTISED_BROKER,
    ApiKey,
    request_class,
    request_header_version,
    response_class,
    response_header_version,
)
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError
from minikafka.protocol.headers import RequestHeader
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.server.api.served_apis import SERVED
from minikafka.server.dispatch.dispatcher import Dispatcher
from minikafka.server.dispatch.handlers import Api, Handler

UNKNOWN = int(ErrorCode.UNKNOWN_SERVER_ERROR)


class Broken(Exception):
    """An exception that simulates a bug in a handler."""


def fail_immediately(context: Any, request: Any) -> Any:
    raise Broken("at once")


async def fail_later(context: Any, request: Any) -> Any:
    await asyncio.sleep(0)
    raise Broken("later")


@pytest.fixture(params=[fail_immediately, fail_later])
def broken(request: pytest.FixtureRequest) -> Handler:
    handler: Handler = request.param
    return handler


def replace_handler(dispatcher: Dispatcher, key: ApiKey, handler: Handler) -> Api:
    api = dispatcher._load(key)
    api.handler = handler
    return api


async def test_handler_exception_becomes_unknown_server_error(
    cluster: Any, broken: Handler, caplog: pytest.LogCaptureFixture
) -> None:
    replace_handler(cluster.dispatcher, ApiKey.DESCRIBE_CLUSTER, broken)
    answer = await cluster.ask(DescribeClusterRequest(), 1)
    assert answer.error_code == UNKNOWN
    (record,) = caplog.records
    assert record.getMessage() == "DESCRIBE_CLUSTER v1 failed"
    assert record.exc_info is not None
    assert record.exc_info[0] is Broken


async def test_handler_exception_is_reported_per_item_without_a_top_level_code(
    cluster: Any, broken: Handler
) -> None:
    replace_handler(cluster.dispatcher, ApiKey.CREATE_TOPICS, broken)
    request = CreateTopicsRequest(topics=[CreatableTopic(name="a"), CreatableTopic(name="b")])
    answer = await cluster.ask(request, 7)
    assert [(topic.name, topic.error_code) for topic in answer.topics] == [
        ("a", UNKNOWN),
        ("b", UNKNOWN),
    ]


async def test_kafka_error_is_returned_without_being_logged(
    cluster: Any, caplog: pytest.LogCaptureFixture
) -> None:
    def refuse(context: Any, request: Any) -> Any:
        raise KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)

    replace_handler(cluster.dispatcher, ApiKey.DESCRIBE_CLUSTER, refuse)
    answer = await cluster.ask(DescribeClusterRequest(), 1)
    assert answer.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    assert caplog.records == []


async def test_protocol_error_closes_the_connection(cluster: Any) -> None:
    def refuse(context: Any, request: Any) -> Any:
        raise ProtocolError("nonsense")

    async def refuse_later(context: Any, request: Any) -> Any:
        raise ProtocolError("nonsense")

    for handler, error in ((refuse, ProtocolError), (refuse_later, ConnectionError)):
        replace_handler(cluster.dispatcher, ApiKey.DESCRIBE_CLUSTER, handler)
        with pytest.raises(error, match="nonsense"):
            await cluster.ask(DescribeClusterRequest(), 1)


async def test_unencodable_response_becomes_unknown_server_error(
    cluster: Any, caplog: pytest.LogCaptureFixture
) -> None:
    def too_much(context: Any, request: Any) -> Any:
        return DescribeClusterResponse(controller_id=2**40)

    async def too_much_later(context: Any, request: Any) -> Any:
        return DescribeClusterResponse(controller_id=2**40)

    def raises(context: Any, request: Any) -> Any:
        return encode(DescribeClusterResponse(controller_id=2**40), 1)

    for handler in (too_much, too_much_later, raises):
        replace_handler(cluster.dispatcher, ApiKey.DESCRIBE_CLUSTER, handler)
        assert (await cluster.ask(DescribeClusterRequest(), 1)).error_code == UNKNOWN
    assert len(caplog.records) == 3


async def test_handler_exception_does_not_affect_the_next_request(
    cluster: Any, broken: Handler
) -> None:
    api = replace_handler(cluster.dispatcher, ApiKey.DESCRIBE_CLUSTER, broken)
    await cluster.ask(DescribeClusterRequest(), 1)
    api.handler = Api(
        ApiKey.DESCRIBE_CLUSTER,
        ADVERTISED_BROKER[ApiKey.DESCRIBE_CLUSTER],
        SERVED[ApiKey.DESCRIBE_CLUSTER],
    ).handler
    assert (await cluster.ask(DescribeClusterRequest(), 1)).error_code == ErrorCode.NONE


@pytest.mark.parametrize("key", sorted(SERVED))
async def test_every_api_reports_a_handler_exception_in_every_version(
    cluster: Any, key: ApiKey
) -> None:
    """The error response to an empty request can be encoded in every version."""
    api = replace_handler(cluster.dispatcher, key, fail_immediately)
    for version in range(api.min_version, api.max_version + 1):
        request = request_class(key)()
        if key == ApiKey.PRODUCE:
            request.acks = 1  # type: ignore[attr-defined]  # acks=0 gets no response
        frame = request_frame(request, version)
        data = await cluster.ask_raw(frame)
        position = 4 + response_header_version(key, version)
        _, end = decode(response_class(key), version, data, position)
        assert end == len(data)


def request_frame(request: Any, version: int) -> bytes:
    key = type(request).api_key
    header = RequestHeader(
        request_api_key=key, request_api_version=version, correlation_id=77, client_id="x"
    )
    return encode(header, request_header_version(key, version)) + encode(request, version)


# --- headers


HEAD = bytes.fromhex("0003 0009 0000004d")  # Metadata v9, whose header has tags
NO_TOPICS = bytes.fromhex("01 00 00 00 00")


@pytest.mark.parametrize(
    ("header", "problem"),
    [
        ("", "no header"),
        ("00", "no header"),
        ("ffff", "ends within the tagged fields"),
        ("fffe 00", "client id of -2 bytes"),
        ("8000 00", "client id of -32768 bytes"),
        ("0001", "client id of 1 bytes"),
        ("7fff 61", "client id of 32767 bytes"),
        ("0001 ff 00", "not UTF-8"),
        ("0001 61", "ends within the tagged fields"),
        ("ffff 01", "ends within the tagged fields"),
        ("ffff 01 00", "ends within the tagged fields"),
        ("ffff 01 00 05 61", "ends within the tagged fields"),
        ("ffff ff ff ff ff ff", "longer than five bytes"),
        ("ffff ff ff ff ff 0f 00 00", "exceeds 31 bits"),
    ],
)
async def test_malformed_header_closes_the_connection(
    cluster: Any, header: str, problem: str
) -> None:
    with pytest.raises(ProtocolError, match=problem):
        await cluster.ask_raw(HEAD + bytes.fromhex(header))


@pytest.mark.parametrize(
    "header", ["ffff 00", "0000 00", "0001 61 00", "ffff 02 00 00 81 00 01 62"]
)
async def test_unusual_but_valid_headers_are_accepted(cluster: Any, header: str) -> None:
    assert await cluster.ask_raw(HEAD + bytes.fromhex(header) + NO_TOPICS)


@pytest.mark.parametrize("key", [-1, 4, 5, 6, 7, 95, 32767, -32768])
async def test_unknown_api_key_closes_the_connection(cluster: Any, key: int) -> None:
    with pytest.raises(ProtocolError, match="not served"):
        await cluster.ask_raw(key.to_bytes(2, "big", signed=True) + bytes(20))


@pytest.mark.parametrize("version", [-1, 14, 127, 32767])
async def test_unsupported_version_closes_the_connection(cluster: Any, version: int) -> None:
    frame = b"\0\3" + version.to_bytes(2, "big", signed=True) + bytes(20)
    with pytest.raises(ProtocolError, match="not served"):
        await cluster.ask_raw(frame)


async def test_truncated_request_closes_the_connection(cluster: Any) -> None:
    whole = request_frame(MetadataRequest(topics=[]), 9)
    for end in range(12, len(whole)):
        with pytest.raises(ProtocolError):
            await cluster.ask_raw(whole[:end])
