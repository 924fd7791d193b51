"""The SDK tells a service that hangs up on new versions of ApiVersions from a restart."""

import asyncio
from contextlib import closing, suppress

import pytest
from harness.protocol.relay import Relay
from harness.sdk.sdk_topics import new_topic

from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ConnectFailed
from minikafka.protocol.apis import ApiKey
from minikafka_client import Producer, Timeout


@pytest.fixture
async def relay(shared_broker):
    async with Relay(shared_broker) as started:
        yield started


def hang_up_on_handshakes(relay, decide):
    """Return the list that collects the version of each ApiVersions request."""
    seen = []

    def hangs_up(api, version):
        if api is not ApiKey.API_VERSIONS:
            return False
        seen.append(version)
        return decide(version)

    relay.hangs_up = hangs_up
    return seen


async def connect_to_broker(producer, broker):
    return await producer._open().cluster.channel(broker.node_id, 60)


@pytest.mark.parametrize(("accepted", "announced", "used"), [(3, 3, 3), (2, 2, 2), (3, 5, 0)])
async def test_a_service_that_hangs_up_is_usable(shared_broker, relay, accepted, announced, used):
    topic = await new_topic(shared_broker)
    relay.announce_api_versions(announced)
    seen = hang_up_on_handshakes(relay, lambda version: version > accepted)
    async with Producer(relay.bootstrap) as producer:
        assert (await producer.send(topic, b"x")).offset == 0
        assert max(version for version in seen if version <= accepted) == used
        channel = await connect_to_broker(producer, shared_broker)
        assert not channel.identity.is_confirmed, "the responses must still be checked"

        # The service is upgraded.
        relay.announce_api_versions(5)
        hang_up_on_handshakes(relay, lambda version: False)
        channel.close()
        assert (await connect_to_broker(producer, shared_broker)).identity.is_confirmed


@pytest.mark.parametrize("count", [1, 2, 3])
async def test_a_restarting_broker_still_confirms_its_identity(shared_broker, relay, count):
    topic = await new_topic(shared_broker)
    async with Producer(relay.bootstrap, reconnect_backoff_ms=1) as producer:
        (await connect_to_broker(producer, shared_broker)).close()
        seen = hang_up_on_handshakes(relay, lambda version: len(seen) <= count)
        await producer.send(topic, b"x")
        assert len(seen) > count
        assert (await connect_to_broker(producer, shared_broker)).identity.is_confirmed


async def test_the_error_names_the_hang_up_if_version_0_gets_no_answer():
    async def serve(reader, writer):
        with closing(writer), suppress(ConnectionError, asyncio.IncompleteReadError):
            request = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
            if int.from_bytes(request[2:4]) == 0:
                await reader.read()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        bootstrap = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(Timeout, match="closed by the broker"):
            await Producer(bootstrap, connect_timeout_ms=2000).start()


async def test_a_node_does_not_fall_back(relay):
    seen = hang_up_on_handshakes(relay, lambda version: version > 3)
    host, port = relay.bootstrap.split(":")
    with pytest.raises(ConnectFailed):
        await open_channel(host, int(port), client_id="node", timeout_s=60)
    assert seen == [4]
