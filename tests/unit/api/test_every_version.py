"""Tests that every API's normal and error responses can be encoded in every version."""

from typing import Any

import pytest
from harness.protocol.any_message import error_codes, request_of

from minikafka.protocol.apis import ADVERTISED_BROKER, ApiKey, response_class
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.principal import ANONYMOUS
from minikafka.server.api.served_apis import SERVED
from minikafka.server.dispatch.dispatcher import Dispatcher
from minikafka.server.dispatch.handlers import Api

# The responses of these APIs are tested elsewhere.
ELSEWHERE = {
    *(ApiKey.PRODUCE, ApiKey.FETCH),
    *(ApiKey.DESCRIBE_ACLS, ApiKey.CREATE_ACLS, ApiKey.DELETE_ACLS),
}
CASES = [
    (key, version)
    for key in sorted(SERVED)
    if key not in ELSEWHERE
    for version in range(ADVERTISED_BROKER[key][0], ADVERTISED_BROKER[key][1] + 1)
]


@pytest.mark.parametrize(("key", "version"), CASES)
async def test_request_with_default_values_gets_a_response(
    cluster: Any, key: ApiKey, version: int
) -> None:
    cluster.controller.answers.append(KafkaError(ErrorCode.REQUEST_TIMED_OUT))
    answer = await cluster.ask(request_of(key, version), version)
    assert type(answer) is response_class(key)


@pytest.mark.parametrize(("key", "version"), CASES)
async def test_error_response_reports_the_error_for_every_item(
    cluster: Any, key: ApiKey, version: int
) -> None:
    request = request_of(key, version)
    api = Api(key, ADVERTISED_BROKER[key], SERVED[key])
    refused = api.refusal(
        Context(cluster.dispatcher, key, version),  # type: ignore[arg-type]  # what refusals use
        request,
        KafkaError(ErrorCode.REQUEST_TIMED_OUT),
    )
    answer, _ = decode(response_class(key), version, encode(refused, version))
    assert error_codes(answer) == {int(ErrorCode.REQUEST_TIMED_OUT)}


class Context:
    """A stub with the context attributes that error response builders use."""

    def __init__(self, dispatcher: Dispatcher, api_key: ApiKey, version: int) -> None:
        self.services = dispatcher.services
        self.principal = ANONYMOUS
        self.api_key = api_key
        self.version = version
