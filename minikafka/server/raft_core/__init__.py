"""The KRaft protocol as a state machine without I/O (KIP-595, KIP-630, KIP-853, KIP-996).

KRaft replicates `__cluster_metadata-0` and elects its leader. `RaftNode` (`node.py`) processes one
event at a time and returns effects. The driver in `raft_runtime` executes the effects in the order
persist, send, apply. Kafka's `KafkaRaftClient` does both jobs in one class.

    module                        responsibility                                in Apache Kafka
    quorum_state                  the current state and its transitions         QuorumState
    states, leader_state          the six states and their data                 FollowerState, …
    elections, vote_handler       requesting and granting votes                 KafkaRaftClient
    leader, follower              appending, serving, fetching, truncating      KafkaRaftClient
    voters                        the voter set and its history                 VoterSetHistory, …
    addresses                     where to connect to another node              Endpoints, …
    voter_changes                 adding and removing voters (KIP-853)          AddVoterHandler, …
    voter_updates, own_voter      keeping a voter's entry up to date            UpdateVoterHandler
    election_state                the `quorum-state` file                       ElectionState
    snapshots                     the `.checkpoint` files                       SnapshotWriter
"""
