import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.errors.OutOfOrderSequenceException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

/** The producers of go/producer_pool.go, implemented with Kafka's Java client. An instance is one of them. */
final class ProducerPool {
    private final Map<String, String> given;
    private final List<Future<RecordMetadata>> sent = new ArrayList<>();
    private KafkaProducer<String, String> producer;
    private String name;

    private ProducerPool(Map<String, String> given) {
        this.given = given;
    }

    private void open(boolean isTransactional) {
        Map<String, Object> settings = new HashMap<>(Map.of(
                "bootstrap.servers", given.get("bootstrap"), "client.id", name, "linger.ms", 0,
                "request.timeout.ms", 3000, "delivery.timeout.ms", 6000, "retry.backoff.ms", 300,
                "max.block.ms", 20000, "enable.metrics.push", false, "metric.reporters", ""));
        if (isTransactional) {
            settings.putAll(Map.of("transactional.id", name, "transaction.timeout.ms", 30000));
        }
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        if (isTransactional) {
            producer.initTransactions();
        }
    }

    private void flush() throws ExecutionException, InterruptedException {
        List<Future<RecordMetadata>> awaited = List.copyOf(sent);
        sent.clear();
        for (Future<RecordMetadata> each : awaited) {
            each.get();
        }
    }

    @SuppressWarnings("removal") // There is no consumer to take the group's metadata from.
    private void execute(String[] words) throws ExecutionException, InterruptedException {
        switch (words[1]) {
            case "open" -> {
                name = words[2];
                open(!words[3].equals("plain"));
            }
            case "begin" -> {
                sent.clear();
                producer.beginTransaction();
            }
            case "send" -> sent.add(producer.send(new ProducerRecord<>(name, words[2])));
            case "flush" -> flush();
            case "offset" -> producer.sendOffsetsToTransaction(
                    Map.of(new TopicPartition(given.get("topic"), 0), new OffsetAndMetadata(Long.parseLong(words[2]))),
                    new ConsumerGroupMetadata(name));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "close" -> producer.close(Duration.ZERO);
            default -> throw new IllegalArgumentException(words[1]);
        }
    }

    private static String advice(String command, Exception error) {
        if (error instanceof ProducerFencedException
                || error instanceof OutOfOrderSequenceException
                || error instanceof AuthorizationException) {
            return "replace";
        }
        if (error instanceof TimeoutException && (command.equals("commit") || command.equals("abort"))) {
            return "retry";
        }
        return error instanceof KafkaException || error instanceof ExecutionException ? "abort" : "replace";
    }

    private void answer(String[] words) {
        try {
            execute(words);
            Member.say("{\"event\":\"done\",\"producer\":\"" + words[0] + "\"}");
        } catch (RuntimeException | ExecutionException | InterruptedException error) {
            String message = (error + ", caused by " + error.getCause()).replaceAll("[\"\\\\\\p{Cntrl}]", " ");
            Member.say("{\"event\":\"refused\",\"producer\":\"" + words[0] + "\",\"advice\":\""
                    + advice(words[1], error) + "\",\"message\":\"" + message + "\"}");
        }
    }

    public static void main(String[] arguments) {
        Map<String, String> given = Member.parse(arguments);
        Map<String, ProducerPool> producers = new HashMap<>();
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine();) {
            String[] words = lines.nextLine().split(" ");
            ProducerPool producer = producers.computeIfAbsent(words[0], unused -> new ProducerPool(given));
            new Thread(() -> producer.answer(words)).start();
        }
        System.exit(0);
    }
}
