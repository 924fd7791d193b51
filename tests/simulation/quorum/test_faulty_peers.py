"""Whatever a faulty process at a voter's address sends, the other voters keep running."""

import asyncio
import struct
from contextlib import closing

import pytest
from harness.protocol.any_message import error_codes
from harness.security.logins import until_serving

from minikafka.channel.connector import open_channel
from minikafka.protocol.apis import ApiKey, response_class, response_header_version, valid_versions
from minikafka.protocol.codec import encode_parts
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersion, ApiVersionsResponse
from minikafka.protocol.types import ZERO_UUID
from minikafka.server.raft_core.election_messages import (
    begin_quorum_epoch_request,
    begin_quorum_epoch_response,
    end_quorum_epoch_request,
    vote_request,
    vote_response,
)
from minikafka.server.raft_core.fetch_messages import fetch_response
from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
from minikafka.sim.cluster.topologies import CONTROLLER_PORT, TOPOLOGIES, make_nodes
from minikafka.sim.loop import simulation
from minikafka.sim.process import Process

LAST_EPOCH = LeaderAndEpoch(3, 2**31 - 1)
APIS = (ApiKey.API_VERSIONS, ApiKey.FETCH, ApiKey.VOTE, ApiKey.BEGIN_QUORUM_EPOCH)
VERSIONS = ApiVersionsResponse(
    api_keys=[ApiVersion(api_key=key, max_version=valid_versions(key)[1]) for key in APIS]
)


def corrupt_batch():
    response = fetch_response(LeaderAndEpoch(-1, -1))
    response.responses[0].partitions[0].records = bytes(100)
    return response


FAULTS = {
    "repeated response": {ApiKey.API_VERSIONS: [VERSIONS, VERSIONS]},
    "corrupt batch": {ApiKey.FETCH: [corrupt_batch()]},
    "last epoch": {
        ApiKey.FETCH: [fetch_response(LAST_EPOCH, ErrorCode.FENCED_LEADER_EPOCH)],
        ApiKey.VOTE: [vote_response(LAST_EPOCH)],
        ApiKey.BEGIN_QUORUM_EPOCH: [begin_quorum_epoch_response(LAST_EPOCH, ErrorCode.NONE)],
    },
}


class FaultyVoter(asyncio.Protocol):
    """Answers each request with the `responses` for its API, and records which ones it has used."""

    def __init__(self, responses, used):
        self.responses, self.used = {ApiKey.API_VERSIONS: [VERSIONS]} | responses, used
        self.received = b""

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.received += data
        while len(self.received) >= (end := 4 + int.from_bytes(self.received[:4])):
            key, version, correlation_id = struct.unpack_from(">hhi", self.received, 4)
            self.received = self.received[end:]
            self.used.add(key)
            header = struct.pack(">i", correlation_id) + bytes(
                response_header_version(key, version)
            )
            responses = self.responses.get(key, [response_class(key)()])
            frames = [b"".join([header, *encode_parts(each, version)]) for each in responses]
            self.transport.write(b"".join(len(each).to_bytes(4) + each for each in frames))


def run(scenario):
    """Run `scenario` on two of three voters, which must also survive a restart afterwards."""

    async def main():
        for node in healthy:
            node.start()
        await until_serving(*healthy)
        await scenario(healthy, third)
        for node in healthy:
            assert node.failure is None
            node.crash(power=False)
            node.start()
        await asyncio.sleep(30)
        assert [(node.failure, node.is_serving) for node in healthy] == [(None, True)] * 2

    with simulation(1, limit_s=600) as loop:
        *healthy, third = make_nodes(loop, TOPOLOGIES["3"], {}, dynamic_voters=False)
        loop.run_until_complete(loop.machine("client").start(main))


@pytest.mark.parametrize("fault", FAULTS)
def test_faulty_responses_stop_no_node(fault):
    async def scenario(healthy, third):
        program = Process(third.loop, third.machine)
        server = third.loop.network.listen(
            program, lambda: FaultyVoter(FAULTS[fault], used), third.host, CONTROLLER_PORT
        )
        await server.start_serving()
        await asyncio.sleep(5)

    used = set()
    run(scenario)
    assert used >= FAULTS[fault].keys()


def test_requests_with_the_last_epoch_are_refused():
    async def scenario(healthy, third):
        voter, epoch = (1, ZERO_UUID), LAST_EPOCH.epoch
        opened = await open_channel(healthy[0].host, CONTROLLER_PORT, client_id="", timeout_s=5)
        with closing(opened) as channel:
            for request in (
                vote_request(
                    None,
                    (3, ZERO_UUID),
                    voter,
                    epoch=epoch,
                    last_epoch=1,
                    end_offset=1,
                    pre_vote=False,
                ),
                begin_quorum_epoch_request(None, LAST_EPOCH, voter, ()),
                end_quorum_epoch_request(None, LAST_EPOCH, []),
            ):
                response = await channel.call(request, response_class(request.api_key), 5)
                assert error_codes(response) == {ErrorCode.INVALID_REQUEST}

    run(scenario)
