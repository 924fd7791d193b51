"""Checks that each tuning setting reaches its component. The component's tests show the effect."""

from operator import attrgetter

from setting_effects.probe import probe

HELD_AT = {
    "alter.log.dirs.replication.quota.window.num": (3, "moves._window_ms", 6000),
    "alter.log.dirs.replication.quota.window.size.seconds": (2, "moves._sample_ms", 2000),
    "replica.alter.log.dirs.io.max.bytes.per.second": (1005, "moves.limit", 1005),
    "replication.quota.window.num": (5, "fetchers.quota._window_ms", 15_000),
    "replication.quota.window.size.seconds": (3, "fetchers.quota._sample_ms", 3000),
    "quota.window.num": (7, "network.quota_sample_count", 7),
    "quota.window.size.seconds": (4, "network.quota_sample_ms", 4000),
    "queued.max.request.bytes": (1 << 29, "network.queued_max_bytes", 1 << 29),
    "socket.listen.backlog.size": (51, "network.listen_backlog", 51),
    "socket.receive.buffer.bytes": (70_000, "network.receive_buffer_bytes", 70_000),
    "socket.send.buffer.bytes": (80_000, "network.send_buffer_bytes", 80_000),
    "controller.quorum.election.backoff.max.ms": (1001, "raft.election_backoff_max_ms", 1001),
    "controller.quorum.election.timeout.ms": (1002, "raft.election_timeout_ms", 1002),
    "controller.quorum.fetch.timeout.ms": (2003, "raft.fetch_timeout_ms", 2003),
    "controller.quorum.request.timeout.ms": (2004, "raft.request_timeout_ms", 2004),
    "controller.quorum.retry.backoff.ms": (25, "raft.retry_backoff_ms", 25),
    "controller.quorum.fetch.max.bytes": (90_000, "raft_sizes.records_bytes", 90_000),
    "controller.quorum.fetch.snapshot.max.bytes": (91_000, "raft_sizes.snapshot_bytes", 91_000),
    "controller.socket.timeout.ms": (7000, "controller._timeout_s", 7),
    "replica.fetch.backoff.ms": (300, "fetcher._backoff._maximum_ms", 300),
    "replica.socket.timeout.ms": (8000, "fetcher._leader._timeout_s", 8),
}
"""For each setting: the value to configure, the attribute that holds it, and its value there."""


class Parts:
    def __init__(self, broker):
        replicas, quorum = broker._server._services.replicas, broker._quorum._node._quorum
        self.moves = replicas.alter_log_dirs._quota
        self.fetchers = replicas.fetcher_manager
        (self.fetcher,) = self.fetchers._fetchers.values()
        self.network = broker._server.listeners._server.limits
        self.raft, self.raft_sizes = quorum.timeouts, quorum.fetch_sizes
        self.controller = broker._to_controller._remote._others


@probe({key: value for key, (value, _, _) in HELD_AT.items()}, nodes=2)
async def tuned_parts(cluster):
    await cluster.create_topic(replicas=(1, 2))
    parts = Parts(cluster.nodes[2].simulated.broker)
    for key, (_, path, expected) in HELD_AT.items():
        assert attrgetter(path)(parts) == expected, key
