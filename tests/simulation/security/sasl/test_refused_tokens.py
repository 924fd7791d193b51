"""A refused OAuth token is logged at once, and a client that ignores the refusal gets an error."""

import logging

import pytest
from harness.security.logins import Client, with_broker

from minikafka.channel.sasl_mechanisms import oauth_bearer
from minikafka.protocol.apis import ApiKey, request_class, valid_versions
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from minikafka.server.api.served_apis import served_apis
from minikafka.sim.node import LOG_DIR

METADATA = MetadataRequest(topics=[MetadataRequestTopic(name="orders")])
CREATE = CreateTopicsRequest(
    topics=[CreatableTopic(name="orders", num_partitions=1, replication_factor=1)]
)


async def refused() -> Client:
    client = await Client.connect()
    await client.call(SaslHandshakeRequest(mechanism="OAUTHBEARER"))
    answer = await client.call(SaslAuthenticateRequest(auth_bytes=next(oauth_bearer("opaque", {}))))
    assert b"invalid_token" in bytes(answer.auth_bytes)
    return client


@pytest.mark.parametrize("then", [METADATA, CREATE, SaslAuthenticateRequest(auth_bytes=b"\x01")])
def test_the_reason_is_logged_once_and_before_the_client_reacts(then, caplog):
    caplog.set_level(logging.INFO)

    async def check(node):
        client = await refused()
        assert "invalid token: the token is not a JWT" in caplog.text
        answer = await client.call(then)
        if isinstance(then, SaslAuthenticateRequest):
            assert answer.error_code == ErrorCode.SASL_AUTHENTICATION_FAILED
        else:
            assert [each.error_code for each in answer.topics] == [ErrorCode.ILLEGAL_SASL_STATE]
        assert await client.ends()
        assert caplog.text.count("authentication failed") == 1
        assert not node.broker.quorum.image.topics

    with_broker({}, check)


def test_no_error_response_reveals_anything_about_the_node(caplog):
    async def check(node):
        private = "broker", LOG_DIR
        for key, (lowest, _) in served_apis().items():
            if key in (ApiKey.PRODUCE, ApiKey.SASL_AUTHENTICATE):
                continue
            client = await refused()
            answer = await client.call(request_class(key)(), max(lowest, valid_versions(key)[0]))
            assert not any(repr(each) in repr(answer) for each in private), answer
            assert await client.ends()
        assert "ERROR" not in caplog.text

    with_broker({}, check)


def test_a_large_request_is_not_decoded():
    async def check(node):
        client = await refused()
        client.send(MetadataRequest(topics=METADATA.topics * 1000))
        assert await client.ends()

    with_broker({}, check)
