import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The worker of go/worker.go, implemented with Kafka's Java client. Record values must not contain
 * quotes.
 */
final class Worker {
    private Worker() {
    }

    public static void main(String[] arguments) throws IOException {
        Map<String, String> given = Member.parse(arguments);
        Properties settings = new Properties();
        settings.put("bootstrap.servers", given.get("bootstrap"));
        settings.put("client.id", given.get("client"));
        settings.put("group.id", given.get("group"));
        settings.put("share.acknowledgement.mode", "explicit");
        StringDeserializer text = new StringDeserializer();
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of(given.get("topic")));
            long since = 0;
            while (System.in.available() == 0) {
                long began = System.currentTimeMillis();
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(50));
                if (records.isEmpty()) {
                    since = began;
                } else {
                    work(consumer, records, since);
                }
            }
        }
        Member.say("{\"event\":\"left\"}");
    }

    private static void work(
            KafkaShareConsumer<String, String> consumer, ConsumerRecords<String, String> records, long since) {
        for (ConsumerRecord<String, String> record : records) {
            short count = record.deliveryCount().orElseThrow();
            AcknowledgeType verdict = verdictOn(record.value(), count);
            Member.say("{\"event\":\"record\",\"value\":\"" + record.value() + "\",\"count\":" + count
                    + ",\"verdict\":\"" + verdict.name().toLowerCase(Locale.ROOT) + "\",\"since\":" + since + "}");
            consumer.acknowledge(record, verdict);
        }
        var results = consumer.commitSync().values();
        var failures = results.stream().flatMap(Optional::stream).map(Object::getClass).toList();
        if (failures.isEmpty() && results.size() >= records.partitions().size()) {
            Member.say("{\"event\":\"committed\",\"at\":" + System.currentTimeMillis() + "}");
        } else {
            Member.say("{\"event\":\"refused\",\"message\":\"" + failures + "\"}");
        }
    }

    private static AcknowledgeType verdictOn(String job, short count) {
        if (job.endsWith("7") && count == 1) {
            return AcknowledgeType.RELEASE;
        }
        return job.endsWith("9") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
    }
}
