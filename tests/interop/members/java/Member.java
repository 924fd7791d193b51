import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A consumer group member that uses Kafka's Java client. Its arguments, events and commands are
 * those of go/main.go. Record values must not contain quotes.
 */
final class Member {
    private final BlockingQueue<String> commands = new LinkedBlockingQueue<>();
    private final Set<TopicPartition> owned = new HashSet<>();
    private final KafkaConsumer<String, String> consumer;

    private Member(Map<String, String> given) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", given.get("bootstrap"));
        settings.put("client.id", given.get("client"));
        settings.put("group.id", given.get("group"));
        if (given.containsKey("protocol")) {
            settings.put("group.protocol", given.get("protocol"));
        } else {
            settings.put("session.timeout.ms", given.get("session_ms"));
            settings.put("heartbeat.interval.ms", given.get("heartbeat_ms"));
        }
        settings.put("isolation.level", given.getOrDefault("isolation", "read_uncommitted"));
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        if (given.containsKey("instance")) {
            settings.put("group.instance.id", given.get("instance"));
        }
        secure(settings, given);
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(given.get("topic")), new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
                owned.removeAll(revoked);
                sayOwns();
            }

            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                owned.addAll(assigned);
                sayOwns();
            }
        });
    }

    private static void secure(Properties settings, Map<String, String> given) {
        settings.put("security.protocol", given.getOrDefault("security", "PLAINTEXT"));
        Map.of("ca", "ssl.truststore", "certificate", "ssl.keystore").forEach((argument, store) -> {
            if (given.containsKey(argument)) {
                settings.put(store + ".type", "PEM");
                settings.put(store + ".location", given.get(argument));
            }
        });
        if (given.containsKey("mechanism")) {
            String login = " required username=\"%1$s\" password=\"%2$s\";";
            String entry = switch (given.get("mechanism")) {
                case "PLAIN" -> "plain.PlainLoginModule" + login;
                case "OAUTHBEARER" -> "oauthbearer.OAuthBearerLoginModule required"
                    + " unsecuredLoginStringClaim_sub=\"%1$s\";";
                default -> "scram.ScramLoginModule" + login;
            };
            settings.put("sasl.mechanism", given.get("mechanism"));
            settings.put("sasl.jaas.config", "org.apache.kafka.common.security."
                + entry.formatted(given.get("user"), given.get("password")));
        }
    }

    private void sayOwns() {
        List<Integer> numbers = owned.stream().map(TopicPartition::partition).toList();
        say("{\"event\":\"owns\",\"partitions\":" + numbers + "}");
    }

    static synchronized void say(String line) {
        System.out.println(line);
        System.out.flush();
    }

    static void sayRecord(ConsumerRecord<String, String> record) {
        say("{\"event\":\"record\",\"partition\":" + record.partition() + ",\"offset\":"
                + record.offset() + ",\"value\":\"" + record.value() + "\"}");
    }

    private void run() {
        while (true) {
            consumer.poll(Duration.ofMillis(50)).forEach(Member::sayRecord);
            String command = commands.poll();
            if ("commit".equals(command)) {
                commit();
            } else if ("leave".equals(command)) {
                consumer.close();
                say("{\"event\":\"left\"}");
                return;
            }
        }
    }

    private void commit() {
        try {
            consumer.commitSync();
            say("{\"event\":\"committed\"}");
        } catch (CommitFailedException | RebalanceInProgressException refused) {
            say("{\"event\":\"refused\",\"message\":\"" + refused.getClass() + "\"}");
        }
    }

    private void listen() {
        try (BufferedReader input = new BufferedReader(
                new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            input.lines().forEach(commands::add);
        } catch (IOException closed) {
            say("{\"event\":\"error\",\"message\":\"" + closed.getMessage() + "\"}");
        }
        commands.add("leave");
    }

    static Map<String, String> parse(String[] arguments) {
        Map<String, String> given = new HashMap<>();
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            given.put(pair[0], pair[1]);
        }
        return given;
    }

    public static void main(String[] arguments) {
        Member member = new Member(parse(arguments));
        Thread listening = new Thread(member::listen);
        listening.setDaemon(true);
        listening.start();
        member.run();
    }
}
