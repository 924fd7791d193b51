import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The copier of go/copier.go, implemented with Kafka's Java client. */
final class Copier {
    private final Map<String, String> given;
    private final boolean isExactlyOnce;
    private final KafkaProducer<String, String> producer;
    private final KafkaConsumer<String, String> consumer;
    private final CountDownLatch closed = new CountDownLatch(1);
    private volatile boolean isStopping;

    private Copier(Map<String, String> given) {
        this.given = given;
        isExactlyOnce = given.get("mode").equals("exactly-once");
        int sessionMs = Integer.parseInt(given.get("session_ms"));
        Map<String, Object> producing = settings("producer");
        Map<String, Object> consuming = settings("consumer");
        consuming.put("group.id", given.get("group"));
        if (given.containsKey("protocol")) {
            consuming.put("group.protocol", given.get("protocol"));
        } else {
            consuming.put("session.timeout.ms", sessionMs);
        }
        if (isExactlyOnce) {
            producing.put("transactional.id", given.get("client"));
            producing.put("transaction.timeout.ms", 2 * sessionMs);
            consuming.put("enable.auto.commit", false);
        }
        producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer());
        consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer());
    }

    private Map<String, Object> settings(String client) {
        Map<String, Object> settings = new HashMap<>(
                Map.of("bootstrap.servers", given.get("bootstrap"), "client.id", given.get("client")));
        if (!given.get(client).isEmpty()) {
            settings.putAll(Member.parse(given.get(client).split(", ")));
        }
        return settings;
    }

    private void run() throws ExecutionException, InterruptedException {
        Runtime.getRuntime().addShutdownHook(new Thread(this::stop));
        if (isExactlyOnce) {
            producer.initTransactions();
        }
        consumer.subscribe(List.of(given.get("topic")));
        while (!isStopping) {
            ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(500));
            if (records.isEmpty()) {
                continue;
            }
            if (isExactlyOnce) {
                producer.beginTransaction();
                write(records);
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
            } else {
                write(records);
            }
        }
        consumer.close();
        closed.countDown();
    }

    private void write(ConsumerRecords<String, String> records) throws ExecutionException, InterruptedException {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (ConsumerRecord<String, String> each : records) {
            String value = each.value().toUpperCase(Locale.ROOT);
            sent.add(producer.send(new ProducerRecord<>(given.get("output"), each.partition(), null, value)));
        }
        Thread.sleep(Long.parseLong(given.get("work_ms")));
        for (Future<RecordMetadata> each : sent) {
            each.get();
        }
    }

    private void stop() {
        isStopping = true;
        try {
            closed.await();
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    public static void main(String[] arguments) {
        try {
            new Copier(Member.parse(arguments)).run();
        } catch (RuntimeException | ExecutionException | InterruptedException error) {
            System.err.println(error + ", caused by " + error.getCause());
            Runtime.getRuntime().halt(1);
        }
    }
}
