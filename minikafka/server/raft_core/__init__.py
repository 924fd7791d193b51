"""KRaft: replicates `__cluster_metadata-0` and elects its leader (KIP-595, 630, 853, 996). No I/O.

`RaftNode` (`node.py`) takes one event at a time and returns effects, which its host carries out in
the order persist, send, apply. Kafka's `KafkaRaftClient` does both in one class.

    module                        what it has                                   in Apache Kafka
    quorum_state                  the present state, and transitions            QuorumState
    states, leader_state          the six states and what each knows            FollowerState, …
    elections, vote_handler       ask for votes, and grant them                 KafkaRaftClient
    leader, follower              append and serve the log; fetch, truncate     KafkaRaftClient
    voters                        who votes, and who did at each offset         VoterSetHistory, …
    voter_changes, own_voter      add, remove and update voters (KIP-853)       AddVoterHandler, …
    election_state                the file `quorum-state`                       ElectionState
    snapshots                     the files `….checkpoint`                      SnapshotWriter
"""
