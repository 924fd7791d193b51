import java.io.IOException;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/**
 * One Kafka Streams task reads the topics `t` and `healthy`, and reports each value, until a line
 * comes on standard input. Arguments are key=value: `client` is the application's id, and the others
 * are settings of Kafka Streams.
 */
final class Merge {
    public static void main(String[] arguments) throws IOException {
        Properties settings = new Properties();
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            settings.put(pair[0].equals("client") ? "application.id" : pair[0], pair[1]);
        }
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);

        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(List.of("t", "healthy")).foreach((key, value) ->
                System.out.println("{\"event\": \"record\", \"value\": \"" + value + "\"}"));
        try (KafkaStreams streams = new KafkaStreams(builder.build(), settings)) {
            streams.start();
            System.in.read();
        }
    }
}
