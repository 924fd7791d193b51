import java.io.IOException;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Kafka Streams counts the words of `topic` in a state store, exactly once, and writes "WORD COUNT"
 * to `output` for every one of them, until a line comes on standard input. Arguments are key=value:
 * bootstrap, client, topic, output, state, protocol (of its group) and threads.
 */
final class WordCount {
    public static void main(String[] arguments) throws IOException {
        Properties given = new Properties();
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            given.put(pair[0], pair[1]);
        }
        Properties settings = new Properties();
        settings.put("bootstrap.servers", given.get("bootstrap"));
        settings.put("application.id", given.get("client"));
        settings.put("state.dir", given.get("state"));
        settings.put("group.protocol", given.get("protocol"));
        settings.put("num.stream.threads", given.get("threads"));
        settings.put("processing.guarantee", "exactly_once_v2");
        // A failover on a busy machine can outlast the default of 10 s. As on Apache Kafka 4.4, the
        // late commit then gets INVALID_TXN_STATE, which ends the application (KAFKA-20785).
        settings.put("producer.transaction.timeout.ms", 60_000);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // Without the cache every count is emitted, so a duplicated word cannot hide a lost one.
        settings.put("statestore.cache.max.bytes", 0);

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(given.getProperty("topic"))
                .flatMapValues(line -> List.of(line.split(" ")))
                .groupBy((key, word) -> word)
                .count(Materialized.as("counts"))
                .toStream()
                .mapValues((word, count) -> word + " " + count)
                .to(given.getProperty("output"));
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        streams.start();
        System.in.read();
        streams.close();
    }
}
