"""The broker's decoder of Fetch requests accepts and rejects exactly what the ordinary one does."""

from random import Random
from uuid import UUID

import pytest

from minikafka.protocol.apis import ADVERTISED_BROKER, ApiKey
from minikafka.protocol.codec import encode, limited_decoder
from minikafka.protocol.errors import ProtocolError, TooManyElements
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
)
from minikafka.protocol.packed_fetch import PackedTopics
from minikafka.server.api.served_apis import SERVED
from minikafka.server.dispatch.handlers import Api
from minikafka.server.dispatch.request_limits import limits_of

LIMIT = limits_of(ApiKey.FETCH).at_once


def broker_decoder(version):
    key = ApiKey.FETCH
    return Api(key, ADVERTISED_BROKER[key], SERVED[key]).codec(version)[0]


def body(version, count, names=("t",), **fields):
    partitions = [FetchPartition(partition=index) for index in range(count)]
    topics = [FetchTopic(topic=n, topic_id=UUID(int=ord(n)), partitions=partitions) for n in names]
    return encode(FetchRequest(topics=topics, **fields), version)


def outcome(decode, data):
    try:
        request, end = decode(data, 0)
        request.topics = list(request.topics)
    except ProtocolError:
        return None
    return request, end


@pytest.mark.parametrize("version", range(4, 19))
def test_damaged_requests_are_decoded_or_rejected_as_usual(version):
    packing, plain = broker_decoder(version), limited_decoder(FetchRequest, version, LIMIT)
    random, intact = Random(version), body(version, 6, "ab")
    assert isinstance(packing(intact, 0)[0].topics, PackedTopics)
    for at in range(len(intact)):
        changed = intact[:at] + bytes([random.choice([1, 2, 128, 255])]) + intact[at + 1 :]
        for data in (changed, intact[:at]):
            assert outcome(packing, data) == outcome(plain, data)


@pytest.mark.parametrize(
    ("fetched", "forgotten"), [(LIMIT, 0), (LIMIT - 20, 30), (LIMIT // 2, LIMIT // 2)]
)
def test_element_limit_applies_to_the_whole_request(fetched, forgotten):
    topics = [ForgottenTopic(topic="t", partitions=list(range(forgotten)))]
    with pytest.raises(TooManyElements):
        broker_decoder(11)(body(11, fetched, forgotten_topics_data=topics), 0)
