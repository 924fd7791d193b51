package upstream;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.NoSuchAlgorithmException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.apache.kafka.common.metrics.KafkaMetric;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** The code that {@link Agent} puts in the place of some methods of Kafka's test harnesses. */
public final class Harness {
    private static final int KEY_COUNT = 7;
    private static final Map<String, KeyPair> KEYS = new HashMap<>();

    /** Hands out a few keys in turn, because generating one takes longer than most tests. */
    public static synchronized KeyPair keyPair(String algorithm) throws NoSuchAlgorithmException {
        var generator = KeyPairGenerator.getInstance(algorithm);
        generator.initialize(algorithm.equals("EC") ? 256 : 2048);
        int used = ((AtomicInteger) Lane.global("keys", new AtomicInteger())).getAndIncrement();
        return KEYS.computeIfAbsent(algorithm + used % KEY_COUNT, key -> generator.generateKeyPair());
    }

    public static Predicate<Thread> noThreads() {
        return thread -> false;
    }

    /** Drops the cases with combined nodes if the test also has cases with separate controllers. */
    public static Stream<?> inOneLayout(Stream<TestTemplateInvocationContext> cases) {
        var all = cases.toList();
        var separate = all.stream().filter(each -> each.getDisplayName(0).contains("-Isolated")).toList();
        return (separate.isEmpty() ? all : separate).stream();
    }

    /** Returns a client's metric for the longest throttle time that it has received. */
    public static KafkaMetric throttleTime(Map<?, KafkaMetric> metrics) throws InterruptedException {
        Thread.sleep(1); // The quota tests call this in a busy loop.
        return metrics.values().stream()
            .filter(metric -> metric.metricName().name().endsWith("-throttle-time-max"))
            .findFirst()
            .orElseThrow();
    }
}
