import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** The producer of go/default_producer.go, implemented with Kafka's Java client. */
final class DefaultProducer {
    private static void report(String value, Exception error) {
        if (error == null) {
            Member.say("{\"event\":\"delivered\",\"value\":\"" + value + "\"}");
        } else {
            String message = error.toString().replaceAll("[\"\\\\\\p{Cntrl}]", " ");
            Member.say("{\"event\":\"failed\",\"value\":\"" + value + "\",\"message\":\"" + message + "\"}");
        }
    }

    public static void main(String[] arguments) {
        Map<String, String> given = Member.parse(arguments);
        Map<String, Object> settings = Map.of("bootstrap.servers", given.get("bootstrap"));
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine();) {
            String value = lines.nextLine();
            producer.send(new ProducerRecord<>(given.get("topic"), value, value), (_, error) -> report(value, error));
        }
        System.exit(0);
    }
}
