"""Encodes the `quorum-state` file, which stores a node's epoch, leader and vote across crashes.

A node that forgot its vote could vote twice in one epoch, so the file is flushed before the vote is
sent. The JSON format matches Kafka's. Static voters (kraft.version 0) use data_version 0. Dynamic
voters use data_version 1, which adds the directory id of the replica that received the vote.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, NamedTuple
from uuid import UUID

from minikafka.protocol.ids import decode_uuid, uuid_text
from minikafka.server.raft_core.voters import NO_DIRECTORY

if TYPE_CHECKING:
    from minikafka.server.raft_core.voters import VoterSet

FILE_NAME = "quorum-state"
NO_NODE = -1


class ElectionState(NamedTuple):
    """An epoch, the leader of that epoch, and the replica that this node voted for in that epoch.

    `NO_NODE` means that no leader is known, or that this node has not voted.
    """

    epoch: int = 0
    leader_id: int = NO_NODE
    voted_id: int = NO_NODE
    voted_directory_id: UUID = NO_DIRECTORY

    def encode(self, kraft_version: int, voters: VoterSet) -> bytes:
        """Encode this election state as the JSON content of the `quorum-state` file. `voters` are
        included only for kraft.version 0.
        """
        if kraft_version == 0:
            listed = ",".join(f'{{"voterId":{node_id}}}' for node_id in voters.ids)
            return (
                f'{{"clusterId":"","leaderId":{self.leader_id},"leaderEpoch":{self.epoch},'
                f'"votedId":{self.voted_id},"appliedOffset":0,"currentVoters":[{listed}],'
                '"data_version":0}'
            ).encode()
        directory = uuid_text(self.voted_directory_id)
        return (
            f'{{"leaderId":{self.leader_id},"leaderEpoch":{self.epoch},'
            f'"votedId":{self.voted_id},"votedDirectoryId":"{directory}","data_version":1}}'
        ).encode()

    @classmethod
    def decode(cls, data: bytes) -> ElectionState:
        """Parse the content of a `quorum-state` file with data_version 0 or 1. Raises `ValueError`
        if the content is invalid.
        """
        try:
            values = json.loads(data)
            if values["data_version"] not in (0, 1):
                raise ValueError(
                    f"unsupported data_version {values['data_version']}, expected 0 or 1"
                )
            directory = values.get("votedDirectoryId")
            return cls(
                epoch=int(values["leaderEpoch"]),
                leader_id=int(values["leaderId"]),
                voted_id=int(values["votedId"]),
                voted_directory_id=decode_uuid(directory) if directory else NO_DIRECTORY,
            )
        except (KeyError, TypeError) as error:
            raise ValueError(f"quorum-state has a missing or invalid field: {error}") from error
