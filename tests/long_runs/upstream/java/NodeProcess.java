package upstream;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.io.BufferedReader;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.Socket;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import org.apache.kafka.common.utils.Utils;

/** One minikafka process, which nodes.py forks. */
final class NodeProcess {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Socket socket = new Socket("127.0.0.1", Integer.parseInt(System.getenv("UPSTREAM_NODES_PORT")));
    private final BufferedReader replies = new BufferedReader(new InputStreamReader(socket.getInputStream()));
    private final long pid;

    NodeProcess(Path properties, Path log, String jvmOptions, Map<String, String> principals) throws IOException {
        pid = ask(properties.toString(), log.toString(), jvmOptions, principals).asLong();
    }

    boolean isAlive() {
        return !socket.isClosed();
    }

    /** Calls a method of the Probe in probe.py. The result is a MissingNode if the process has exited. */
    synchronized JsonNode ask(Object... call) {
        try {
            socket.getOutputStream().write((JSON.writeValueAsString(call) + "\n").getBytes());
            String line = replies.readLine();
            if (line == null) throw new EOFException();
            JsonNode reply = JSON.readTree(line);
            if (reply.has("error")) throw new IllegalStateException(reply.get("error").asText());
            return reply.get("result");
        } catch (IOException exited) {
            kill();
            return MissingNode.getInstance();
        }
    }

    /** Shuts the node down gracefully. */
    void stop() throws InterruptedException {
        if (isAlive()) end(ProcessHandle::destroy);
    }

    void kill() {
        try {
            if (isAlive()) end(ProcessHandle::destroyForcibly);
        } catch (InterruptedException timeout) {
            Thread.currentThread().interrupt();
        }
    }

    private void end(Consumer<ProcessHandle> signal) throws InterruptedException {
        Optional<ProcessHandle> process = pid > 0 ? ProcessHandle.of(pid) : Optional.empty();
        process.ifPresent(signal);
        while (process.filter(ProcessHandle::isAlive).isPresent()) Thread.sleep(20);
        Utils.closeQuietly(socket, "the connection to a node");
    }
}
