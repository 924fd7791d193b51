package upstream;

import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.NoSuchAlgorithmException;
import java.security.URIParameter;
import java.util.Arrays;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListSet;
import javax.security.auth.login.Configuration;
import org.apache.kafka.common.utils.Utils;

/**
 * The state of one running test method, which the threads that it starts inherit.
 *
 * <p>Kafka's tests keep some state in globals, such as System.out and the JAAS configuration. {@link Globals} redirects
 * those to the current lane, so that several tests can share one JVM.
 */
public final class Lane {
    private static final InheritableThreadLocal<Lane> CURRENT = new InheritableThreadLocal<>();
    private static final Lane NONE = new Lane("");
    private static final String JAAS_FILE = "java.security.auth.login.config";
    private static final String MESSAGE_FIELD = "([eE]rrorMessage|statusDetail)=(null|'.*?'(?=, \\w+=|\\)))";

    final String method;
    final Set<String> needs = new ConcurrentSkipListSet<>();
    final Set<String> wording = new ConcurrentSkipListSet<>();
    volatile Path folder;
    volatile PrintStream output = new PrintStream(OutputStream.nullOutputStream());
    private final Map<String, Object> globals = new ConcurrentHashMap<>();
    private volatile String jaasFile;

    Lane(String method) {
        this.method = method;
    }

    static Lane current() {
        return Objects.requireNonNullElse(CURRENT.get(), NONE);
    }

    void enter() {
        CURRENT.set(this);
    }

    void beginCase(Path logs) {
        needs.clear();
        wording.clear();
        output.close();
        try {
            Utils.delete(logs.toFile());
            folder = Files.createDirectories(logs);
            output = new PrintStream(logs.resolve("test.log").toFile());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Notes that the test uses something that only a Java broker has, as a hint in case it fails. */
    public static void needs(String what) {
        current().needs.add(what);
    }

    /** Returns the error for such a test. It is a LinkageError because the tests' retry loops do not catch that. */
    public static LinkageError lacks(String what) {
        needs(what);
        return new LinkageError("Only a Java broker has " + what);
    }

    /** Returns whether two unequal values are sentences, or differ only in an error message, and records them if so. */
    public static boolean differInWording(Object expectedValue, Object actualValue) {
        String expected = String.valueOf(expectedValue);
        String actual = String.valueOf(actualValue);
        boolean isSentence = expectedValue instanceof String && expected.matches("(\\S+ +){3}[^\\t\\n]*");
        boolean isRestEqual = expected.replaceAll(MESSAGE_FIELD, "").equals(actual.replaceAll(MESSAGE_FIELD, ""));
        if (expected.equals(actual) || !(isSentence || isRestEqual)) return false;
        int from = isSentence ? 0 : Math.max(0, Arrays.mismatch(expected.toCharArray(), actual.toCharArray()) - 40);
        current().wording.add(
            "expected <%.200s> but was <%.200s>".formatted(expected.substring(from), actual.substring(from)));
        return true;
    }

    public static void exit(int status) {
        throw new IllegalStateException("The test tried to exit with status " + status);
    }

    public static Object global(String name, Object initial) {
        return current().globals.computeIfAbsent(name, key -> initial);
    }

    public static void setGlobal(String name, Object value) {
        if (value instanceof LaneOutput) current().globals.remove(name);
        else current().globals.put(name, value);
    }

    public static String setProperty(String key, String value) {
        if (!key.equals(JAAS_FILE)) return value == null ? System.clearProperty(key) : System.setProperty(key, value);
        String previous = current().jaasFile;
        current().jaasFile = value;
        return previous;
    }

    public static Configuration jaasConfiguration() throws NoSuchAlgorithmException {
        String file = current().jaasFile;
        if (file == null) return Configuration.getConfiguration();
        return Configuration.getInstance("JavaLoginConfig", new URIParameter(Path.of(file).toUri()));
    }

    /** Returns the value of KAFKA_OPTS for this test's nodes. */
    String jvmOptions() {
        return jaasFile == null ? "" : "-D" + JAAS_FILE + "=" + jaasFile;
    }

    static void redirectOutput() {
        // log4j keeps the stream that it finds first, so a test that captures System.out sees no log lines.
        System.setOut(new LaneOutput("log"));
        org.apache.logging.log4j.LogManager.getRootLogger();
        System.setOut(new LaneOutput("setOut"));
        System.setErr(new LaneOutput("setErr"));
    }

    /** Writes to the stream that the current test has installed under a name, or else to its test.log. */
    private static final class LaneOutput extends PrintStream {
        LaneOutput(String name) {
            super(new OutputStream() {
                @Override
                public void write(int value) {
                    write(new byte[] {(byte) value}, 0, 1);
                }

                @Override
                public void write(byte[] bytes, int offset, int length) {
                    ((PrintStream) current().globals.getOrDefault(name, current().output)).write(bytes, offset, length);
                }
            }, true);
        }

        @Override
        public void close() {}
    }
}
