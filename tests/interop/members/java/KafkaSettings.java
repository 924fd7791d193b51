import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Properties;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.server.config.DynamicBrokerConfig;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Reports how Kafka validates settings, without starting a broker. The first line of output is JSON
 * with every key of a broker, a topic, a group and a client metrics subscription. Then, for each
 * input line {"own": settings, "kind": …, "key": …, "value": …}, the program prints error messages
 * or nulls. For a broker these say why a node refuses the value at startup, as a dynamic per-broker
 * value and as a dynamic cluster default. For other kinds there is one message.
 */
public class KafkaSettings {
    private interface Attempt {
        void run() throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        ObjectMapper json = new ObjectMapper();
        System.out.println(json.writeValueAsString(keys()));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            Map<?, ?> asked = json.readValue(line, Map.class);
            Properties own = new Properties();
            own.putAll((Map<?, ?>) asked.get("own"));
            Properties changed = new Properties();
            changed.put(asked.get("key"), asked.get("value"));
            if (!asked.get("kind").equals("broker")) {
                KafkaConfig config = new KafkaConfig(own, false);
                String[] reasons = {reason(() -> validate((String) asked.get("kind"), changed, config))};
                System.out.println(json.writeValueAsString(reasons));
                continue;
            }
            Properties whole = new Properties();
            whole.putAll(own);
            whole.putAll(changed);
            String[] reasons = {
                reason(() -> new KafkaConfig(whole, false)),
                reason(() -> running(own).dynamicConfig().validate(changed, true)),
                reason(() -> running(own).dynamicConfig().validate(changed, false)),
            };
            System.out.println(json.writeValueAsString(reasons));
        }
    }

    private static void validate(String kind, Properties changed, KafkaConfig config) {
        Map<String, String> configs = new HashMap<>();
        changed.forEach((key, value) -> configs.put((String) key, (String) value));
        switch (kind) {
            case "topic" -> LogConfig.validate(Map.of(), configs, config.extractLogConfigMap(), false);
            case "group" -> GroupConfig.validate(configs, config.groupCoordinatorConfig(), config.shareGroupConfig());
            default -> ClientMetricsConfigs.validate("subscription", configs);
        }
    }

    private static KafkaConfig running(Properties own) {
        KafkaConfig config = new KafkaConfig(own, false);
        config.dynamicConfig().initialize(scala.Option.empty());
        return config;
    }

    private static String reason(Attempt attempt) {
        try {
            attempt.run();
            return null;
        } catch (Throwable error) {
            return error.getClass().getSimpleName() + ": " + error.getMessage();
        }
    }

    private static Map<String, Object> keys() {
        return Map.of(
            "broker", keys(AbstractKafkaConfig.CONFIG_DEF),
            "topic", keys(LogConfig.configDefCopy()),
            "group", keys(GroupConfig.CONFIG_DEF),
            "client-metrics", keys(ClientMetricsConfigs.configDef()));
    }

    private static Map<String, Object> keys(ConfigDef definition) {
        Map<String, String> modes = DynamicBrokerConfig.dynamicConfigUpdateModes();
        Map<String, Object> keys = new LinkedHashMap<>();
        for (ConfigDef.ConfigKey key : definition.configKeys().values()) {
            Map<String, Object> of = new LinkedHashMap<>();
            of.put("type", key.type.name());
            of.put("default", key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : "required");
            of.put("validator", key.validator == null ? null : key.validator.toString());
            of.put("internal", key.internalConfig);
            of.put("mode", modes.get(key.name));
            keys.put(key.name, of);
        }
        return keys;
    }
}
