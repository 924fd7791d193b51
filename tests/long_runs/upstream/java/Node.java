package upstream;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.io.DataInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.metadata.BrokerState;

/** The minikafka node that runs in place of a Java server, on the directories that Kafka's harness has formatted. */
public final class Node {
    private static final Map<SharedServer, Node> ALL = new ConcurrentHashMap<>();

    final SharedServer shared;
    final KafkaConfig config;
    private final Lane lane = Lane.current();
    private final MetadataReader metadata;
    private volatile NodeSettings settings;
    private volatile NodeProcess process;
    private volatile boolean isBrokerStarted;
    private volatile boolean isDiscarded;
    private volatile JsonNode dynamicConfigs;
    private boolean isWithoutBroker;

    private Node(SharedServer shared) {
        this.shared = shared;
        config = shared.brokerConfig();
        config.dynamicConfig().initialize(scala.Option.empty());
        metadata = new MetadataReader(Path.of(config.metadataLogDir()));
    }

    static Node of(Object server) {
        if (server instanceof BrokerServer broker) return of(broker.sharedServer());
        if (server instanceof ControllerServer controller) return of(controller.sharedServer());
        return ALL.computeIfAbsent((SharedServer) server, Node::new);
    }

    private static List<Node> inLane(Lane lane) {
        return ALL.values().stream().filter(node -> node.lane == lane).toList();
    }

    static void killAll(Lane lane) {
        for (Node node : inLane(lane)) {
            ALL.remove(node.shared);
            if (node.process != null) node.process.kill();
        }
    }

    /** Notes that the test is over, so that these servers need no graceful shutdown. */
    public static void discard(Collection<?> brokers, Collection<?> controllers) {
        Stream.concat(brokers.stream(), controllers.stream()).forEach(server -> of(server).isDiscarded = true);
    }

    public static void discardAll() {
        inLane(Lane.current()).forEach(node -> node.isDiscarded = true);
    }

    public static void updatePrincipals() {
        inLane(Lane.current()).forEach(node -> node.ask("set_principals", node.settings.principals()));
    }

    public static long uncleanElections() {
        return inLane(Lane.current()).stream().mapToLong(node -> node.ask("unclean_elections").asLong()).sum();
    }

    /** Copies the dynamic configs that are in effect on a node to the KafkaConfig in which tests look for them. */
    public static void updateConfig(SharedServer shared) {
        Node node = shared == null ? null : ALL.get(shared);
        if (node == null || !node.isBrokerStarted || node.isDiscarded) return;
        JsonNode current = node.ask("dynamic_configs");
        if (current.equals(node.dynamicConfigs)) return;
        var dynamic = node.config.dynamicConfig();
        dynamic.updateDefaultConfig(properties(current.path("cluster")), false);
        dynamic.updateBrokerConfig(node.config.nodeId(), properties(current.path("broker")), false);
        node.dynamicConfigs = current;
    }

    static Properties properties(JsonNode object) {
        Properties properties = new Properties();
        object.properties().forEach(entry -> properties.put(entry.getKey(), entry.getValue().asText()));
        return properties;
    }

    synchronized void startup(Object server) throws Exception {
        if (settings == null) {
            settings = new NodeSettings(shared, lane);
            storeDirectoryId();
        }
        if (server instanceof ControllerServer controller) {
            controller.socketServerFirstBoundPortFuture().complete(settings.controllerPort());
        }
        if (isWithoutBroker || process == null || !process.isAlive()) restart(false);
        isBrokerStarted |= server instanceof BrokerServer;
    }

    /** Stops a server. If it is only the broker of a combined node, the node restarts as a controller. */
    void shutdown(Object server) throws Exception {
        if (process == null) return;
        boolean keepsController = server instanceof BrokerServer && config.processRoles().size() == 2;
        if (isDiscarded) process.kill();
        else if (!keepsController) process.stop();
        else if (isBrokerStarted) restart(true);
        isBrokerStarted = false;
    }

    /** Stores the directory id that the harness gave to a controller in memory, after formatting with another one. */
    private void storeDirectoryId() throws IOException {
        if (!config.getList("process.roles").contains("controller")) return;
        String file = Path.of(config.metadataLogDir(), "meta.properties").toString();
        Properties stored = Utils.loadProps(file);
        shared.metaPropsEnsemble().logDirProps().get(config.metadataLogDir()).directoryId()
            .ifPresent(id -> stored.put("directory.id", id.toString()));
        try (var out = new FileOutputStream(file)) {
            stored.store(out, null);
        }
    }

    private synchronized void restart(boolean withoutBroker) throws Exception {
        if (process != null) process.stop();
        isWithoutBroker = withoutBroker;
        Path file = lane.folder.resolve(config.nodeId() + ".properties");
        Path log = lane.folder.resolve(config.nodeId() + ".log");
        try (var out = Files.newOutputStream(file)) {
            settings.properties(withoutBroker).store(out, null);
        }
        process = new NodeProcess(file, log, lane.jvmOptions(), settings.principals());
        while (!state("isRunning").asBoolean()) {
            if (!process.isAlive()) {
                var errors = Files.readAllLines(log).stream().filter(line -> line.startsWith("minikafka-broker"));
                throw new RuntimeException("The node did not start: " + errors.toList());
            }
            Thread.sleep(80);
        }
    }

    boolean isBrokerRunning() {
        return isBrokerStarted && !state("isRunning").isMissingNode();
    }

    /** A node that has exited by itself counts as shutting down until the test shuts its broker down. */
    BrokerState brokerState() {
        if (isBrokerRunning()) return BrokerState.RUNNING;
        return isBrokerStarted ? BrokerState.SHUTTING_DOWN : BrokerState.NOT_RUNNING;
    }

    int port(ListenerName listener) {
        int configured = settings == null ? -1 : settings.ports.getOrDefault(listener.value(), -1);
        return state("ports").path(listener.value()).asInt(configured);
    }

    JsonNode ask(Object... call) {
        return process == null ? MissingNode.getInstance() : process.ask(call);
    }

    JsonNode state(String field) {
        return ask("state").path(field);
    }

    MetadataImage image() throws IOException {
        return metadata.imageAt(state("appliedOffset").asLong(-1));
    }

    /** Sends a request to this controller, for a test that would call the controller directly. */
    void send(AbstractRequest.Builder<?> builder) throws IOException {
        AbstractRequest request = builder.build();
        var header = new RequestHeader(request.apiKey(), request.version(), "upstream", 0);
        ByteBuffer body = request.serializeWithHeader(header);
        ByteBuffer frame = ByteBuffer.allocate(4 + body.remaining()).putInt(body.remaining()).put(body);
        try (var socket = new Socket("localhost", settings.controllerPort())) {
            socket.getOutputStream().write(frame.array());
            var in = new DataInputStream(socket.getInputStream());
            var response = AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
            response.errorCounts().keySet().forEach(error -> error.maybeThrow());
        }
    }
}
