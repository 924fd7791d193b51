"""The admin client for synchronous programs."""

from collections.abc import Iterable
from typing import Unpack

from minikafka_client.admin import Admin as AsyncAdmin
from minikafka_client.blocking.client import BlockingClient, Driver, forward, options_for
from minikafka_client.config import CallOptions
from minikafka_client.options import accepts_aliases


class Admin(BlockingClient[Driver[AsyncAdmin]]):
    """A blocking `minikafka_client.Admin`, with the same options and methods.

    Threads may share it. It connects on first use, and again in a forked child.

        with Admin("localhost:9092") as admin:
            admin.create_topic(NewTopic("orders", 3), if_not_exists=True)
            print(admin.list_topics())
    """

    @accepts_aliases("admin")
    def __init__(
        self,
        bootstrap: str | Iterable[str],
        *,
        to_controllers: bool = False,
        **options: Unpack[CallOptions],
    ) -> None:
        chosen = options_for(AsyncAdmin, locals())
        super().__init__(lambda: Driver(AsyncAdmin(bootstrap, **chosen)))

    def close(self) -> None:
        """Close all connections immediately, without waiting for pending responses."""
        self._close()

    abort_transaction = forward(AsyncAdmin.abort_transaction)
    add_raft_voter = forward(AsyncAdmin.add_raft_voter)
    alter_client_quotas = forward(AsyncAdmin.alter_client_quotas)
    alter_configs = forward(AsyncAdmin.alter_configs)
    alter_group_offsets = forward(AsyncAdmin.alter_group_offsets)
    alter_partition_reassignments = forward(AsyncAdmin.alter_partition_reassignments)
    alter_share_group_offsets = forward(AsyncAdmin.alter_share_group_offsets)
    create_acls = forward(AsyncAdmin.create_acls)
    create_partitions = forward(AsyncAdmin.create_partitions)
    create_topic = forward(AsyncAdmin.create_topic)
    delete_acls = forward(AsyncAdmin.delete_acls)
    delete_group = forward(AsyncAdmin.delete_group)
    delete_group_offsets = forward(AsyncAdmin.delete_group_offsets)
    delete_records = forward(AsyncAdmin.delete_records)
    delete_scram_credential = forward(AsyncAdmin.delete_scram_credential)
    delete_share_group_offsets = forward(AsyncAdmin.delete_share_group_offsets)
    delete_topic = forward(AsyncAdmin.delete_topic)
    describe_acls = forward(AsyncAdmin.describe_acls)
    describe_client_quotas = forward(AsyncAdmin.describe_client_quotas)
    describe_cluster = forward(AsyncAdmin.describe_cluster)
    describe_configs = forward(AsyncAdmin.describe_configs)
    describe_features = forward(AsyncAdmin.describe_features)
    describe_group = forward(AsyncAdmin.describe_group)
    describe_log_dirs = forward(AsyncAdmin.describe_log_dirs)
    describe_producers = forward(AsyncAdmin.describe_producers)
    describe_quorum = forward(AsyncAdmin.describe_quorum)
    describe_scram_credentials = forward(AsyncAdmin.describe_scram_credentials)
    describe_share_group = forward(AsyncAdmin.describe_share_group)
    describe_streams_group = forward(AsyncAdmin.describe_streams_group)
    describe_topic = forward(AsyncAdmin.describe_topic)
    describe_topics = forward(AsyncAdmin.describe_topics)
    describe_topics_at = forward(AsyncAdmin.describe_topics_at)
    describe_transaction = forward(AsyncAdmin.describe_transaction)
    elect_leaders = forward(AsyncAdmin.elect_leaders)
    group_lag = forward(AsyncAdmin.group_lag)
    list_config_resources = forward(AsyncAdmin.list_config_resources)
    list_group_offsets = forward(AsyncAdmin.list_group_offsets)
    list_groups = forward(AsyncAdmin.list_groups)
    list_offsets = forward(AsyncAdmin.list_offsets)
    list_offsets_of_groups = forward(AsyncAdmin.list_offsets_of_groups)
    list_partition_reassignments = forward(AsyncAdmin.list_partition_reassignments)
    list_replica_offsets = forward(AsyncAdmin.list_replica_offsets)
    list_share_group_offsets = forward(AsyncAdmin.list_share_group_offsets)
    list_topics = forward(AsyncAdmin.list_topics)
    list_transactions = forward(AsyncAdmin.list_transactions)
    read_batches = forward(AsyncAdmin.read_batches)
    remove_raft_voter = forward(AsyncAdmin.remove_raft_voter)
    try_list_offsets = forward(AsyncAdmin.try_list_offsets)
    unregister_broker = forward(AsyncAdmin.unregister_broker)
    unregister_controller = forward(AsyncAdmin.unregister_controller)
    update_features = forward(AsyncAdmin.update_features)
    upsert_scram_credential = forward(AsyncAdmin.upsert_scram_credential)
