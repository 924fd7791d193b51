package upstream;

import java.io.FileOutputStream;
import java.io.PrintStream;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.junit.platform.engine.TestTag;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Lists or runs Kafka's test methods. Both commands read their work from standard input.
 *
 * <p>{@code list} reads class names and prints their integration tests. {@code run FOLDER LANES} reads lines of
 * tab-separated methods. The methods of one line run in order, and LANES lines run at the same time.
 */
public final class Runner {
    private static final long CASE_TIMEOUT_S = 240;
    private static final long INTERRUPT_TIMEOUT_S = 30;

    public static void main(String[] args) throws Exception {
        List<String> lines = new String(System.in.readAllBytes()).lines().toList();
        if (args[0].equals("list")) lines.forEach(Runner::list);
        else run(lines, Path.of(args[1]), Integer.parseInt(args[2]));
        Runtime.getRuntime().halt(0); // Failed tests leave threads behind.
    }

    /** Creates a launcher without Kafka's own filter, which drops the tests that it has marked as flaky. */
    private static Launcher launcher() {
        var config = LauncherConfig.builder().enablePostDiscoveryFilterAutoRegistration(false).build();
        return LauncherFactory.create(config);
    }

    private static void list(String className) {
        var request = LauncherDiscoveryRequestBuilder.request().selectors(DiscoverySelectors.selectClass(className));
        TestPlan plan = launcher().discover(request.build());
        for (TestIdentifier root : plan.getRoots()) {
            for (TestIdentifier test : plan.getDescendants(root)) {
                boolean isIntegration = test.getTags().contains(TestTag.create("integration"));
                if (isIntegration && test.getSource().orElse(null) instanceof MethodSource method) {
                    System.out.printf(
                        "%s#%s(%s)%n", method.getClassName(), method.getMethodName(), method.getMethodParameterTypes());
                }
            }
        }
    }

    private static void run(List<String> lines, Path folder, int lanes) throws Exception {
        var results = new PrintStream(new FileOutputStream(folder.resolve("results.tsv").toFile(), true), true);
        Lane.redirectOutput();
        List<Callable<Void>> jobs = new ArrayList<>();
        for (String line : lines) {
            jobs.add(() -> {
                for (String method : line.split("\t")) runMethod(method, new Recorder(method, folder, results));
                return null;
            });
        }
        Executors.newFixedThreadPool(lanes).invokeAll(jobs);
    }

    private static void runMethod(String method, Recorder recorder) throws InterruptedException {
        var request = LauncherDiscoveryRequestBuilder.request()
            .selectors(DiscoverySelectors.selectMethod(method))
            .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled")
            .build();
        Thread thread = new Thread(() -> {
            recorder.lane.enter();
            launcher().execute(request, recorder);
        });
        thread.setUncaughtExceptionHandler((self, error) -> recorder.write("failed", "", error.toString()));
        recorder.write("started", "", "");
        thread.start();
        while (thread.isAlive() && recorder.seconds() < CASE_TIMEOUT_S + INTERRUPT_TIMEOUT_S) {
            thread.join(2000);
            if (recorder.seconds() > CASE_TIMEOUT_S) thread.interrupt();
        }
        if (thread.isAlive()) recorder.write("failed", "", "It hangs at " + Arrays.toString(thread.getStackTrace()));
        Node.killAll(recorder.lane);
        recorder.write("done", "", "");
    }
}
