package upstream;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.File;
import java.io.IOException;
import java.util.Arrays;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.KafkaStorageException;
import org.apache.kafka.common.record.internal.FileRecords;
import org.apache.kafka.storage.internals.checkpoint.PartitionMetadataFile;
import org.apache.kafka.storage.internals.log.FetchDataInfo;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogFileUtils;
import org.apache.kafka.storage.internals.log.LogSegment;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.apache.kafka.test.TestUtils;

/** Answers what tests ask of a Partition or a UnifiedLog from the state of a minikafka node's replica. */
record ReplicaAnswers(Node node, TopicPartition partition) implements StandIn.Answers {
    /** Returns a stand-in for the replica, or null if the node has no online replica of the partition. */
    <T> T ifHosted(Class<T> type) {
        JsonNode replica = ask("replica");
        if (!replica.isMissingNode()) return replica.isNull() ? null : StandIn.of(type, this);
        // A Java broker that has stopped still knows where its logs are.
        for (String parent : node.config.logDirs()) {
            File directory = new File(parent, partition.toString());
            if (!directory.exists() || type != UnifiedLog.class) continue;
            return StandIn.of(type, call -> switch (call.method()) {
                case "dir" -> directory;
                case "parentDir" -> parent;
                case "renameDir" -> directory.renameTo(new File(parent, call.<String>arg(0)));
                default -> answer(call);
            });
        }
        return null;
    }

    /** Returns a stand-in for the copy that is moving to another log directory, or null if there is none. */
    UnifiedLog futureLog() {
        boolean exists = node.config.logDirs().stream()
            .flatMap(parent -> Arrays.stream(new File(parent).list()))
            .anyMatch(name -> name.startsWith(partition + ".") && name.endsWith("-future"));
        return !exists ? null : StandIn.of(UnifiedLog.class, call -> {
            throw Lane.lacks(call.name() + " of a future log");
        });
    }

    @Override
    public Object answer(StandIn.Call call) throws IOException {
        JsonNode replica = ask("replica");
        if (replica.isMissingNode()) throw Lane.lacks(call.name() + " after a shutdown");
        File directory = new File(replica.path("directory").asText()).getAbsoluteFile();
        return switch (call.method()) {
            case "isLeader", "getLeaderEpoch", "highWatermark", "lastStableOffset", "logStartOffset", "logEndOffset" ->
                replica.path(call.method());
            case "leaderReplicaIdOpt" -> replica.path("leader").asInt();
            case "leaderLogIfLocal" -> replica.path("isLeader").asBoolean() ? ifHosted(UnifiedLog.class) : null;
            case "log", "localLogOrException" -> ifHosted(UnifiedLog.class);
            case "inSyncReplicaIds" ->
                replica.path("isr").valueStream().map(JsonNode::asInt).collect(Collectors.toSet());
            case "partitionMetadataFile" -> new PartitionMetadataFile(PartitionMetadataFile.newFile(directory), null);
            case "dir" -> directory;
            case "parentDir" -> directory.getParent();
            case "config" -> config();
            case "numberOfSegments" -> replica.path("segments").size();
            case "logSegments" -> replica.path("segments").valueStream()
                .map(baseOffset -> segment(LogFileUtils.logFile(directory, baseOffset.asLong())))
                .toList();
            case "roll" -> {
                if (!ask("roll").asBoolean()) throw new KafkaStorageException("The node could not roll " + partition);
                yield null;
            }
            default -> throw Lane.lacks(call.name());
        };
    }

    boolean awaitCleaned(long offset, long timeoutMs) throws InterruptedException {
        TestUtils.waitForCondition(
            () -> ask("first_dirty_offset").asLong() >= offset, timeoutMs, partition + " was not compacted");
        return true;
    }

    private JsonNode ask(String method) {
        return node.ask(method, partition.topic(), partition.partition());
    }

    private LogConfig config() throws IOException {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, partition.topic());
        Set<String> overridden = node.image().configs().configMapForResource(topic).keySet();
        // Tests expect parsed values among the originals, as in a Java broker.
        return new LogConfig(new LogConfig(Node.properties(ask("log_config"))).values(), overridden);
    }

    private static LogSegment segment(File file) {
        return StandIn.of(LogSegment.class, call -> switch (call.method()) {
            case "size" -> (int) file.length();
            case "log" -> FileRecords.open(file, false);
            case "read" -> {
                FileRecords records = FileRecords.open(file, false);
                var start = records.searchForOffsetFromPosition(call.arg(0), 0);
                yield start == null ? null : new FetchDataInfo(null, records.slice(start.position, call.arg(1)));
            }
            default -> throw Lane.lacks(call.name());
        });
    }
}
