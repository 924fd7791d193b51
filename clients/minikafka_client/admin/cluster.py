"""The admin client's methods for brokers, log directories, the metadata quorum and features."""

from collections.abc import Iterable, Mapping
from uuid import UUID

from minikafka.protocol.errors import ErrorCode, error_code
from minikafka.protocol.messages import (
    add_raft_voter,
    describe_log_dirs,
    describe_quorum,
    remove_raft_voter,
    unregister_broker,
    unregister_controller,
    update_features,
)
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterRequest,
    DescribeClusterResponse,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.admin.types import (
    ClusterDescription,
    FeatureLevels,
    LogDirDescription,
    QuorumDescription,
    QuorumReplica,
    ReplicaSize,
)
from minikafka_client.cluster import Node
from minikafka_client.cluster.dialer import SOFTWARE
from minikafka_client.cluster.updater import CONTROLLER_ENDPOINTS
from minikafka_client.errors import BrokerError
from minikafka_client.fetched import TopicPartition

_UPGRADE, _SAFE_DOWNGRADE = 1, 2


class ClusterAdmin(AdminCalls):
    """The admin client's methods for brokers, log directories, the metadata quorum and features."""

    async def describe_cluster(
        self,
        *,
        include_fenced: bool = False,
        node_id: int | None = None,
        timeout_ms: float | None = None,
    ) -> ClusterDescription:
        """Describe the cluster and its brokers.

        Args:
            include_fenced: Whether to include fenced brokers, which are registered but down.
            node_id: The broker to query. By default any broker is used.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The cluster id, the controller id and the brokers.

        Raises:
            BrokerError: The broker rejected the request, or is too old for `include_fenced`.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: DescribeClusterResponse) -> ClusterDescription:
            check(answer.error_code, "cluster", answer.error_message)
            nodes = [
                Node(each.broker_id, each.host, each.port, each.rack) for each in answer.brokers
            ]
            found = ClusterDescription(answer.cluster_id, answer.controller_id, nodes)
            found.fenced_ids = frozenset(b.broker_id for b in answer.brokers if b.is_fenced)
            return found

        deadline = self._deadline(timeout_ms)
        request = DescribeClusterRequest(include_fenced_brokers=include_fenced)
        if self._cluster.config.to_controllers:
            request = DescribeClusterRequest(endpoint_type=CONTROLLER_ENDPOINTS)
        try:
            return await self._ask(request, DescribeClusterResponse, read, deadline, node=node_id)
        except BrokerError as error:
            if include_fenced or error.code is not ErrorCode.UNSUPPORTED_VERSION:
                raise
        # Brokers before Kafka 2.8 lack DescribeCluster (KIP-700), so fall back to Metadata.
        return await self._ask(
            MetadataRequest(), MetadataResponse, _described, deadline, node=node_id
        )

    async def unregister_broker(self, node_id: int, *, timeout_ms: float | None = None) -> None:
        """Remove the registration of a broker that has been shut down permanently.

        Args:
            node_id: The id of the broker.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: unregister_broker.UnregisterBrokerResponse) -> None:
            check(answer.error_code, f"broker {node_id}", answer.error_message)

        request = unregister_broker.UnregisterBrokerRequest(broker_id=node_id)
        response = unregister_broker.UnregisterBrokerResponse
        await self._ask(request, response, read, self._deadline(timeout_ms))

    async def unregister_controller(self, node_id: int, *, timeout_ms: float | None = None) -> None:
        """Remove the registration of a controller that has been shut down permanently (KIP-1312).

        While a controller is registered, the feature levels cannot be raised beyond those that it
        supports. This call does not change the voters; use `remove_raft_voter` for that. A
        controller that is still running registers again.

        Args:
            node_id: The id of the controller.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The request was rejected. The code is `CONTROLLER_ID_NOT_REGISTERED` for an
                unknown id, `INVALID_REQUEST` for the active controller, and `UNSUPPORTED_VERSION`
                before Kafka 4.4 or below `metadata.version` 33.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: unregister_controller.UnregisterControllerResponse) -> None:
            check(answer.error_code, f"controller {node_id}", answer.error_message)

        request = unregister_controller.UnregisterControllerRequest(controller_id=node_id)
        response = unregister_controller.UnregisterControllerResponse
        await self._ask(request, response, read, self._deadline(timeout_ms))

    async def describe_log_dirs(
        self, node_id: int, *, timeout_ms: float | None = None
    ) -> list[LogDirDescription]:
        """Describe a broker's log directories and the replicas in them.

        Args:
            node_id: The id of the broker.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            One description for each log directory. A failed directory has an `error_code`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: describe_log_dirs.DescribeLogDirsResponse) -> list[LogDirDescription]:
            check(answer.error_code, f"broker {node_id}")
            return [_log_dir(each) for each in answer.results]

        request = describe_log_dirs.DescribeLogDirsRequest(topics=None)
        response = describe_log_dirs.DescribeLogDirsResponse
        return await self._ask(request, response, read, self._deadline(timeout_ms), node=node_id)

    async def describe_quorum(
        self, *, node_id: int | None = None, timeout_ms: float | None = None
    ) -> QuorumDescription:
        """Describe the Raft quorum that replicates the metadata log.

        Args:
            node_id: The broker to send the request to. By default any broker is used.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The leader, the voters and the observers.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: describe_quorum.DescribeQuorumResponse) -> QuorumDescription:
            check(answer.error_code, "quorum", answer.error_message)
            ((found,),) = [each.partitions for each in answer.topics]
            check(found.error_code, "quorum", found.error_message)
            return QuorumDescription(
                found.leader_id,
                found.leader_epoch,
                found.high_watermark,
                [_quorum_replica(each, answer.nodes) for each in found.current_voters],
                [_quorum_replica(each) for each in found.observers],
            )

        topic = describe_quorum.DescribeQuorumRequestTopicData(
            topic_name=METADATA_TOPIC,
            partitions=[describe_quorum.DescribeQuorumRequestPartitionData(partition_index=0)],
        )
        request = describe_quorum.DescribeQuorumRequest(topics=[topic])
        response = describe_quorum.DescribeQuorumResponse
        return await self._ask(request, response, read, self._deadline(timeout_ms), node=node_id)

    async def add_raft_voter(
        self,
        node_id: int,
        directory_id: UUID,
        listeners: Mapping[str, tuple[str, int]],
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Promote a controller that is running as an observer to a voter (KIP-853).

        Args:
            node_id: The id of the controller.
            directory_id: The id of its metadata directory, as reported by `describe_quorum`.
            listeners: The `(host, port)` of each of its controller listeners, by listener name.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        deadline = self._deadline(timeout_ms)
        request = add_raft_voter.AddRaftVoterRequest(
            cluster_id=None,
            timeout_ms=self._broker_ms(deadline),
            voter_id=node_id,
            voter_directory_id=directory_id,
            listeners=[
                add_raft_voter.Listener(name=name, host=host, port=port)
                for name, (host, port) in listeners.items()
            ],
        )

        def read(answer: add_raft_voter.AddRaftVoterResponse) -> None:
            check(answer.error_code, f"voter {node_id}", answer.error_message)

        await self._ask(request, add_raft_voter.AddRaftVoterResponse, read, deadline)

    async def remove_raft_voter(
        self, node_id: int, directory_id: UUID, *, timeout_ms: float | None = None
    ) -> None:
        """Remove a voter from the metadata quorum (KIP-853).

        If a response is lost, the retry can fail with `VOTER_NOT_FOUND` although the voter has been
        removed. `describe_quorum` shows the current voters.

        Args:
            node_id: The id of the voter.
            directory_id: The id of its metadata directory, as reported by `describe_quorum`.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        request = remove_raft_voter.RemoveRaftVoterRequest(
            cluster_id=None, voter_id=node_id, voter_directory_id=directory_id
        )

        def read(answer: remove_raft_voter.RemoveRaftVoterResponse) -> None:
            check(answer.error_code, f"voter {node_id}", answer.error_message)

        response = remove_raft_voter.RemoveRaftVoterResponse
        await self._ask(request, response, read, self._deadline(timeout_ms))

    # --- features

    async def describe_features(
        self, *, timeout_ms: float | None = None
    ) -> dict[str, FeatureLevels]:
        """Describe the features that a broker supports, such as `metadata.version`.

        Args:
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The supported and the finalized levels, by feature name.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """

        def read(answer: ApiVersionsResponse) -> dict[str, FeatureLevels]:
            check(answer.error_code, "ApiVersions")
            final = {each.name: each.max_version_level for each in answer.finalized_features}
            return {
                each.name: FeatureLevels(each.min_version, each.max_version, final.get(each.name))
                for each in answer.supported_features
            }

        request = ApiVersionsRequest(
            client_software_name=SOFTWARE[0], client_software_version=SOFTWARE[1]
        )
        return await self._ask(request, ApiVersionsResponse, read, self._deadline(timeout_ms))

    async def update_features(
        self,
        levels: Mapping[str, int],
        *,
        downgrade: bool = False,
        validate_only: bool = False,
        timeout_ms: float | None = None,
    ) -> None:
        """Change the finalized levels of features.

        Args:
            levels: The new level, by feature name. Level 0 disables a feature.
            downgrade: Whether to request a safe downgrade instead of an upgrade.
            validate_only: Whether to check the request without changing anything.
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        deadline = self._deadline(timeout_ms)

        def request(version: int) -> update_features.UpdateFeaturesRequest:
            return update_features.UpdateFeaturesRequest(
                timeout_ms=self._broker_ms(deadline),
                feature_updates=[
                    update_features.FeatureUpdateKey(
                        feature=name,
                        max_version_level=level,
                        allow_downgrade=downgrade and version == 0,
                        upgrade_type=_SAFE_DOWNGRADE if downgrade and version else _UPGRADE,
                    )
                    for name, level in levels.items()
                ],
                validate_only=validate_only,
            )

        def read(answer: update_features.UpdateFeaturesResponse) -> None:
            check(answer.error_code, "features", answer.error_message)
            for each in answer.results:
                check(each.error_code, each.feature, each.error_message)

        await self._ask(request, update_features.UpdateFeaturesResponse, read, deadline)


def _described(answer: MetadataResponse) -> ClusterDescription:
    nodes = [Node(each.node_id, each.host, each.port, each.rack) for each in answer.brokers]
    return ClusterDescription(answer.cluster_id or "", answer.controller_id, nodes)


def _replica_sizes(
    found: describe_log_dirs.DescribeLogDirsResult,
) -> dict[TopicPartition, ReplicaSize]:
    return {
        TopicPartition(topic.name, each.partition_index): _replica_size(each)
        for topic in found.topics
        for each in topic.partitions
    }


def _replica_size(found: describe_log_dirs.DescribeLogDirsPartition) -> ReplicaSize:
    replica = ReplicaSize(found.partition_size, found.offset_lag, found.is_future_key)
    replica.repair_state, replica.compaction_error = found.repair_state, found.compaction_error
    replica.lost_offsets = found.lost_offsets
    replica.first_remaining_offset = found.first_remaining_offset
    replica.log_end_offset, replica.last_epoch = found.log_end_offset, found.last_epoch
    return replica


def _log_dir(result: describe_log_dirs.DescribeLogDirsResult) -> LogDirDescription:
    directory = LogDirDescription(
        result.log_dir,
        error_code(result.error_code),
        result.total_bytes,
        result.usable_bytes,
        _replica_sizes(result),
    )
    directory.is_cordoned = result.is_cordoned
    directory.failed_replicas = frozenset(
        TopicPartition(topic.name, index)
        for topic in result.failed_topics
        for index in topic.partitions
    )
    return directory


def _quorum_replica(
    state: describe_quorum.ReplicaState, nodes: Iterable[describe_quorum.Node] = ()
) -> QuorumReplica:
    replica = QuorumReplica(
        state.replica_id,
        state.log_end_offset,
        state.last_fetch_timestamp,
        state.last_caught_up_timestamp,
    )
    replica.directory_id = state.replica_directory_id
    for node in nodes:
        if node.node_id == state.replica_id:
            replica.listeners = {each.name: (each.host, each.port) for each in node.listeners}
    return replica
