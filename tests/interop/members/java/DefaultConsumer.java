import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The consumer of go/default_consumer.go, implemented with Kafka's Java client. */
final class DefaultConsumer {
    private static void consume(KafkaConsumer<String, String> consumer) {
        try (consumer) {
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(Member::sayRecord);
            }
        } catch (WakeupException _) {
            // The shutdown hook has ended the loop.
        }
    }

    public static void main(String[] arguments) {
        Map<String, String> given = Member.parse(arguments);
        Map<String, Object> settings =
                Map.of("bootstrap.servers", given.get("bootstrap"), "group.id", given.get("group"));
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(given.get("topic")));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            consumer.wakeup();
            while (true) {
                // The JVM would exit as soon as this hook returns.
                LockSupport.park();
            }
        }));
        try {
            consume(consumer);
            Runtime.getRuntime().halt(0);
        } catch (RuntimeException error) {
            System.err.println(error);
            Runtime.getRuntime().halt(1);
        }
    }
}
