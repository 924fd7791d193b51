package upstream;

import com.fasterxml.jackson.databind.JsonNode;
import java.net.InetAddress;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.server.quota.QuotaType;

/** Answers what tests ask about the quotas of clients, connections and replication. */
public record QuotaAnswers(Node node) implements StandIn.Answers {
    /** Returns the throttled bytes per second that a broker has replicated as a leader or as a follower. */
    public static double replicationRate(Object broker, QuotaType type) {
        String role = type == QuotaType.LEADER_REPLICATION ? "leader" : "follower";
        return Node.of(broker).ask("replication_quota", role).path("rate").asDouble();
    }

    /** Returns the last throttle time of a client, or NaN if the broker has never throttled it. */
    public static double throttleTimeMs(Object broker, String clientId, QuotaType type) {
        if (type != QuotaType.REQUEST) throw Lane.lacks("a throttle metric for each type of quota");
        return Node.of(broker).ask("throttle_time_ms", clientId).asDouble(Double.NaN);
    }

    @Override
    public Object answer(StandIn.Call call) {
        Class<?> type = call.resultType();
        return switch (call.method()) {
            case "produce" -> clientQuotas(type, "producer_byte_rate");
            case "fetch" -> clientQuotas(type, "consumer_byte_rate");
            case "request" -> clientQuotas(type, "request_percentage");
            case "controllerMutation" -> clientQuotas(type, "controller_mutation_rate");
            case "leader", "follower", "alterLogDirs" -> replicationQuota(type, call.method());
            case "connectionCount" -> connections(call.arg(0)).path("count");
            case "connectionRateForIp" -> connections(call.arg(0)).path("maxRate").asInt(Integer.MAX_VALUE);
            case "maxConnectionsPerIpForIp", "maxConnectionsPerIpOverrideForIp" ->
                connections(call.arg(0)).path("maxCount").asInt();
            default -> throw Lane.lacks(call.name());
        };
    }

    private JsonNode connections(InetAddress address) {
        return node.ask("connections", address.getHostAddress());
    }

    private Object clientQuotas(Class<?> type, String key) {
        return StandIn.of(type, call -> {
            if (!call.method().equals("quota")) throw Lane.lacks(call.name());
            Object user = call.arg(0) instanceof KafkaPrincipal principal ? principal.getName() : call.args()[0];
            return Quota.upperBound(node.ask("quota", key, user, call.arg(1)).asDouble(Long.MAX_VALUE));
        });
    }

    private Object replicationQuota(Class<?> type, String role) {
        return StandIn.of(type, call -> switch (call.method()) {
            case "upperBound" -> node.ask("replication_quota", role).path("limit");
            case "isThrottled" -> {
                TopicPartition partition = call.arg(0);
                yield node.ask("is_throttled", partition.topic(), partition.partition(), role);
            }
            default -> throw Lane.lacks(call.name());
        });
    }
}
