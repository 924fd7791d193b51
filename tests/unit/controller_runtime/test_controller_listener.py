"""Tests that the controller listener serves all advertised APIs, and tests Envelope requests."""

from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.quorum.listening_controller import ControllerStage

from minikafka.protocol.apis import FORWARDED, ApiKey, request_class, response_class
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.headers import RequestHeader
from minikafka.protocol.messages.default_principal_data import DefaultPrincipalData
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from minikafka.protocol.messages.envelope import EnvelopeRequest, EnvelopeResponse
from minikafka.server.api.served_apis import SERVED_BY_CONTROLLER, served_apis

PRINCIPAL = b"\0\0" + encode(DefaultPrincipalData(type="User", name="ANONYMOUS"), 0)
ADDRESS = bytes((192, 0, 2, 1))

ACLS = {ApiKey.DESCRIBE_ACLS, ApiKey.CREATE_ACLS, ApiKey.DELETE_ACLS}  # These need an authorizer.
CASES = [
    (key, version)
    for key, (lowest, highest) in served_apis(controller=True).items()
    # Its default fields are an invalid filter, which closes the connection.
    if key is not ApiKey.DESCRIBE_ACLS
    for version in range(lowest, highest + 1)
]
# Only the active controller decides these APIs, so other controllers return NOT_CONTROLLER.
DECIDED = FORWARDED.intersection(SERVED_BY_CONTROLLER) - ACLS


@pytest.fixture
async def stage(make_node: Any) -> AsyncIterator[ControllerStage]:
    stage = await ControllerStage(await make_node()).start()
    yield stage
    await stage.stop()


@pytest.mark.parametrize(("key", "version"), CASES)
async def test_request_with_default_fields_gets_a_response(
    stage: ControllerStage, key: ApiKey, version: int
) -> None:
    channel = await stage.connect()
    answer = await channel.call_version(request_class(key)(), response_class(key), version, 30)
    assert type(answer) is response_class(key)


@pytest.mark.parametrize(
    "key",
    [
        ApiKey.ALTER_PARTITION,
        ApiKey.BROKER_REGISTRATION,
        ApiKey.BROKER_HEARTBEAT,
        ApiKey.ALLOCATE_PRODUCER_IDS,
        ApiKey.CONTROLLER_REGISTRATION,
        ApiKey.ASSIGN_REPLICAS_TO_DIRS,
    ],
)
async def test_inactive_controller_returns_not_controller(
    stage: ControllerStage, key: ApiKey
) -> None:
    await stage.node.quorum.stop()
    channel = await stage.connect()
    answer: Any = await channel.call(request_class(key)(), response_class(key), 30)
    assert answer.error_code == ErrorCode.NOT_CONTROLLER


def enclosed(key: ApiKey, version: int, body: bytes) -> bytes:
    header = RequestHeader(
        request_api_key=key, request_api_version=version, correlation_id=5, client_id="c"
    )
    return encode(header, 2) + body


async def envelope(stage: ControllerStage, data: bytes, **fields: Any) -> EnvelopeResponse:
    channel = await stage.connect()
    request = EnvelopeRequest(
        request_data=data,
        request_principal=fields.get("principal", PRINCIPAL),
        client_host_address=fields.get("address", ADDRESS),
    )
    return await channel.call(request, EnvelopeResponse, 30)


async def test_envelope_contains_the_response_to_the_inner_request(stage: ControllerStage) -> None:
    body = encode(DeleteTopicsRequest(timeout_ms=1000), 6)
    answer = await envelope(stage, enclosed(ApiKey.DELETE_TOPICS, 6, body))
    assert answer.error_code == ErrorCode.NONE
    assert answer.response_data is not None
    assert bytes(answer.response_data[:5]) == bytes((0, 0, 0, 5, 0)), "correlation id and no tags"
    inside, end = decode(response_class(ApiKey.DELETE_TOPICS), 6, answer.response_data, 5)
    assert inside.responses == []
    assert end == len(answer.response_data)


@pytest.mark.parametrize(
    ("count", "code"), [(12_001, ErrorCode.POLICY_VIOLATION), (30_001, ErrorCode.INVALID_REQUEST)]
)
async def test_envelope_applies_the_limits_of_the_inner_request(
    stage: ControllerStage, count: int, code: ErrorCode
) -> None:
    body = encode(DeleteTopicsRequest(topics=[DeleteTopicState(name="t")] * count), 6)
    answer = await envelope(stage, enclosed(ApiKey.DELETE_TOPICS, 6, body))
    assert answer.error_code == code


@pytest.mark.parametrize("key", sorted(DECIDED))
async def test_envelope_to_an_inactive_controller_returns_not_controller(
    stage: ControllerStage, key: ApiKey
) -> None:
    await stage.node.quorum.stop()
    version = served_apis(controller=True)[key][1]
    request: Any = request_class(key)()
    if key in (ApiKey.ADD_RAFT_VOTER, ApiKey.REMOVE_RAFT_VOTER):
        request.cluster_id = None  # A wrong cluster id would cause a different error.
    answer = await envelope(stage, enclosed(key, version, encode(request, version)))
    assert (answer.error_code, answer.response_data) == (ErrorCode.NOT_CONTROLLER, None)


@pytest.mark.parametrize(
    ("data", "fields", "error"),
    [
        (enclosed(ApiKey.FETCH, 13, b""), {}, ErrorCode.INVALID_REQUEST),
        (enclosed(ApiKey.DELETE_TOPICS, 99, b""), {}, ErrorCode.INVALID_REQUEST),
        (enclosed(ApiKey.DELETE_TOPICS, 6, b"\x09"), {}, ErrorCode.INVALID_REQUEST),
        (b"", {}, ErrorCode.INVALID_REQUEST),
        (b"", {"address": b"123"}, ErrorCode.INVALID_REQUEST),
        (b"", {"address": b"123", "principal": b"\0"}, ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE),
        (b"", {"principal": None}, ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE),
        (b"", {"principal": b"\0\0\x09"}, ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE),
    ],
)
async def test_a_bad_envelope_is_refused(
    stage: ControllerStage, data: bytes, fields: dict[str, Any], error: ErrorCode
) -> None:
    assert (await envelope(stage, data, **fields)).error_code == error


@pytest.mark.parametrize(
    ("endpoint_type", "error"),
    [
        (1, ErrorCode.MISMATCHED_ENDPOINT_TYPE),
        (2, ErrorCode.NONE),
        (3, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE),
    ],
)
async def test_describe_cluster_accepts_only_the_controller_endpoint_type(
    stage: ControllerStage, endpoint_type: int, error: ErrorCode
) -> None:
    channel = await stage.connect()
    request = DescribeClusterRequest(endpoint_type=endpoint_type)
    answer = await channel.call(request, DescribeClusterResponse, 30)
    assert answer.error_code == error
    if not error:
        assert (answer.controller_id, answer.cluster_id) == (1, stage.node.storage.cluster_id)


async def test_describe_cluster_version_0_is_rejected(stage: ControllerStage) -> None:
    channel = await stage.connect()
    answer = await channel.call_version(DescribeClusterRequest(), DescribeClusterResponse, 0, 30)
    assert answer.error_code == ErrorCode.INVALID_REQUEST
