import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/** The producer of go/producer.go, implemented with Kafka's Java client. */
final class TransactionalProducer {
    private final Map<String, String> given;
    private final KafkaProducer<String, String> producer;

    private TransactionalProducer(Map<String, String> given) {
        this.given = given;
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", given.get("bootstrap"), "transactional.id", given.get("client"));
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
    }

    @SuppressWarnings("removal") // There is no consumer to take the group's metadata from.
    private void execute(String[] words) throws ExecutionException, InterruptedException {
        String topic = given.get("topic");
        switch (words[0]) {
            case "begin" -> producer.beginTransaction();
            case "send" -> producer.send(
                    new ProducerRecord<>(topic, Integer.valueOf(words[1]), null, words[2])).get();
            case "offset" -> producer.sendOffsetsToTransaction(
                    Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(Long.parseLong(words[1]))),
                    new ConsumerGroupMetadata(given.get("group")));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        TransactionalProducer program = new TransactionalProducer(Member.parse(arguments));
        for (Scanner commands = new Scanner(System.in); commands.hasNextLine();) {
            try {
                program.execute(commands.nextLine().split(" "));
                Member.say("{\"event\":\"done\"}");
            } catch (KafkaException | ExecutionException refused) {
                String message = refused.toString().replace('"', '\'');
                Member.say("{\"event\":\"refused\",\"message\":\"" + message + "\"}");
            }
        }
    }
}
