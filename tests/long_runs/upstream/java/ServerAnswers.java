package upstream;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import kafka.cluster.Partition;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.requests.BrokerRegistrationRequest;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.IncrementalAlterConfigsRequest;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.HostedPartition;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.KRaftVersion;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.UnifiedLog;

/** Answers what tests ask of a Java server and its components from the state of a minikafka node. */
record ServerAnswers(Node node) implements StandIn.Answers {
    @Override
    public Object answer(StandIn.Call call) throws Exception {
        if (MetadataCache.class.isAssignableFrom(call.resultType())) return metadataCache();
        return switch (call.owner()) {
            case "Server" -> server(call);
            case "Authorizer" -> authorizer(call);
            case "Controller" -> controller(call);
            case "QuotaManagers", "ConnectionQuotas" -> new QuotaAnswers(node).answer(call);
            case "ReplicaManager", "LogManager", "LogCleaner", "LogDirFailureChannel" -> storage(call);
            default -> other(call);
        };
    }

    private Object server(StandIn.Call call) throws IOException {
        return switch (call.method()) {
            case "isShutdown" -> !node.isBrokerRunning();
            case "brokerState" -> node.brokerState();
            case "boundPort" -> node.port(call.arg(0));
            case "authorizerPlugin" -> authorizerPlugin();
            case "loader" -> node.ask("state").isMissingNode() ? null : StandIn.of(call.resultType(), this);
            case "credentialProvider" -> credentialProvider();
            default -> StandIn.of(call.resultType(), this);
        };
    }

    private Object other(StandIn.Call call) throws IOException {
        return switch (call.name()) {
            case "KafkaApis.quotas", "SocketServer.connectionQuotas",
                 "KafkaRaftManager.raftLog", "KafkaRaftManager.client" -> StandIn.of(call.resultType(), this);
            case "SocketServer.boundPort" -> node.port(call.arg(0));
            case "SocketServer.connectionCount" -> new QuotaAnswers(node).answer(call);
            case "SocketServer.config" -> node.config;
            case "KafkaApis.brokerId" -> node.config.nodeId();
            case "KafkaApis.clusterId" -> node.shared.clusterId();
            case "KafkaApis.isConsumerGroupProtocolEnabled" ->
                node.image().features().finalizedVersions().containsKey("group.version")
                    && node.config.getList("group.coordinator.rebalance.protocols").stream()
                        .anyMatch("consumer"::equalsIgnoreCase);
            case "KafkaApis.authorizerPlugin", "ControllerApis.authorizerPlugin" -> authorizerPlugin();
            case "DelegationTokenCache.tokens" ->
                node.image().delegationTokens().tokens().values().stream()
                    .map(token -> token.tokenInformation())
                    .toList();
            case "ControllerRegistrationsPublisher.controllers" -> node.image().cluster().controllers();
            case "BrokerLifecycleManager.brokerEpoch" -> node.state("brokerEpoch");
            case "MetadataLoader.lastAppliedOffset" -> node.state("appliedOffset");
            case "RaftLog.endOffset" -> new org.apache.kafka.raft.LogOffsetMetadata(node.state("endOffset").asLong());
            case "KafkaRaftClient.leaderAndEpoch" -> leaderAndEpoch();
            case "GroupCoordinator.partitionFor" ->
                Utils.abs(call.arg(0).hashCode()) % node.config.getInt("offsets.topic.num.partitions");
            // Tests create the internal topics themselves, with the configs that they get here.
            case "GroupCoordinator.groupMetadataTopicConfigs" -> compactedTopic("producer");
            case "TransactionCoordinator.transactionStateTopicConfigs" -> compactedTopic("uncompressed");
            default -> throw Lane.lacks(call.name());
        };
    }

    private static Properties compactedTopic(String compression) {
        return Utils.mkProperties(Map.of("cleanup.policy", "compact", "compression.type", compression));
    }

    private MetadataCache metadataCache() {
        return StandIn.proxy(KRaftMetadataCache.class, (self, method, original, args) -> {
            var cache = new KRaftMetadataCache(node.config.nodeId(), () -> KRaftVersion.KRAFT_VERSION_0);
            cache.setImage(node.image());
            return method.invoke(cache, args);
        });
    }

    private LeaderAndEpoch leaderAndEpoch() {
        JsonNode state = node.ask("state");
        int leader = state.path("leader").asInt(-1);
        OptionalInt leaderId = leader < 0 ? OptionalInt.empty() : OptionalInt.of(leader);
        return new LeaderAndEpoch(leaderId, state.path("epoch").asInt());
    }

    private Object controller(StandIn.Call call) throws Exception {
        boolean isActive = leaderAndEpoch().isLeader(node.config.nodeId());
        return switch (call.method()) {
            case "isActive" -> isActive;
            case "curClaimEpoch" -> isActive ? leaderAndEpoch().epoch() : -1;
            case "waitForReadyBrokers" -> {
                while (unfencedCount() < call.<Integer>arg(0)) Thread.sleep(30);
                yield null;
            }
            case "registerBroker" -> {
                node.send(new BrokerRegistrationRequest.Builder(call.arg(1)));
                yield null;
            }
            case "incrementalAlterConfigs" -> {
                node.send(alterConfigsRequest(call.arg(1)));
                yield null;
            }
            case "findAllTopicIds" -> new HashMap<>(node.image().topics().topicNameToIdView());
            case "findTopicIds" -> {
                var ids = node.image().topics().topicNameToIdView();
                yield call.<Collection<String>>arg(1).stream()
                    .collect(Collectors.toMap(name -> name, name -> ResultOrError.of(ids.get(name))));
            }
            default -> throw Lane.lacks(call.name());
        };
    }

    private static IncrementalAlterConfigsRequest.Builder alterConfigsRequest(
            Map<ConfigResource, Map<String, Map.Entry<AlterConfigOp.OpType, String>>> changes) {
        Map<ConfigResource, Collection<AlterConfigOp>> operations = new HashMap<>();
        changes.forEach((resource, configs) -> configs.forEach((key, change) -> operations
            .computeIfAbsent(resource, same -> new ArrayList<>())
            .add(new AlterConfigOp(new ConfigEntry(key, change.getValue()), change.getKey()))));
        return new IncrementalAlterConfigsRequest.Builder(operations.keySet(), operations, false);
    }

    private long unfencedCount() throws IOException {
        return node.image().cluster().brokers().values().stream().filter(broker -> !broker.fenced()).count();
    }

    private Object storage(StandIn.Call call) throws Exception {
        return switch (call.method()) {
            case "logManager", "cleaner" -> StandIn.of(call.resultType(), this);
            case "localBrokerId" -> node.config.nodeId();
            case "liveLogDirs" -> node.config.logDirs().stream().filter(this::isOnline).map(File::new).toList();
            case "currentDefaultConfig", "initialDefaultConfig" -> defaultLogConfig();
            case "isLogDirOnline" -> isOnline(call.arg(0));
            case "hasOfflineLogDir" -> !isOnline(call.arg(0));
            case "maybeAddOfflineLogDir" -> node.ask("fail_directory", call.<String>arg(0));
            case "checkpointHighWatermarks" -> node.ask("checkpoint_high_watermarks");
            case "getLog", "localLog", "localLogOrException" -> {
                var replica = new ReplicaAnswers(node, call.arg(0));
                boolean isFuture = call.args().length > 1 && call.<Boolean>arg(1);
                yield isFuture ? replica.futureLog() : replica.ifHosted(UnifiedLog.class);
            }
            case "getPartition" -> {
                Partition partition = new ReplicaAnswers(node, call.arg(0)).ifHosted(Partition.class);
                yield partition == null ? new HostedPartition.None<>() : new HostedPartition.Online<>(partition);
            }
            case "onlinePartition", "getPartitionOrException" ->
                new ReplicaAnswers(node, call.arg(0)).ifHosted(Partition.class);
            case "awaitCleaned" -> new ReplicaAnswers(node, call.arg(0)).awaitCleaned(call.arg(1), call.arg(2));
            default -> throw Lane.lacks(call.name());
        };
    }

    /** Returns the node's defaults for topics. Tests compare the result with a config that has just these keys. */
    private LogConfig defaultLogConfig() {
        var values = new HashMap<>(new LogConfig(Node.properties(node.ask("log_config"))).values());
        values.keySet().retainAll(node.config.extractLogConfigMap().keySet());
        return new LogConfig(values);
    }

    private boolean isOnline(String directory) {
        return node.ask("is_online", directory).asBoolean(true);
    }

    private CredentialProvider credentialProvider() throws IOException {
        var tokens = StandIn.of(DelegationTokenCache.class, this);
        var provider = new CredentialProvider(ScramMechanism.mechanismNames(), tokens);
        node.image().scram().mechanisms().forEach((mechanism, users) ->
            users.forEach((user, data) -> provider.updateCredential(mechanism, user, data.toCredential())));
        return provider;
    }

    private Plugin<Authorizer> authorizerPlugin() {
        if (node.config.getString("authorizer.class.name").isEmpty()) return null;
        return Plugin.wrapInstance(StandIn.of(Authorizer.class, this), null, "");
    }

    private Object authorizer(StandIn.Call call) throws IOException {
        return switch (call.method()) {
            case "acls" -> acls(call.arg(0));
            case "createAcls" -> createAcls(call.arg(1));
            case "deleteAcls" -> deleteAcls(call.arg(1));
            default -> throw Lane.lacks(call.name());
        };
    }

    private List<AclBinding> acls(AclBindingFilter filter) throws IOException {
        return node.image().acls().acls().values().stream().map(acl -> acl.toBinding())
            .filter(filter::matches)
            .toList();
    }

    private List<?> createAcls(List<AclBinding> acls) throws IOException {
        var creations = acls.stream().map(CreateAclsRequest::aclCreation).toList();
        node.send(new CreateAclsRequest.Builder(new CreateAclsRequestData().setCreations(creations)));
        return Collections.nCopies(acls.size(), CompletableFuture.completedFuture(AclCreateResult.SUCCESS));
    }

    private List<?> deleteAcls(List<AclBindingFilter> filters) throws IOException {
        List<Object> results = new ArrayList<>();
        for (AclBindingFilter filter : filters) {
            var matches = acls(filter).stream().map(AclDeleteResult.AclBindingDeleteResult::new).toList();
            results.add(CompletableFuture.completedFuture(new AclDeleteResult(matches)));
        }
        var encoded = filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList();
        node.send(new DeleteAclsRequest.Builder(new DeleteAclsRequestData().setFilters(encoded)));
        return results;
    }
}
