package upstream;

import java.io.PrintStream;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Writes a line of results.tsv, and a folder of logs, for each case of one test method. */
final class Recorder implements TestExecutionListener {
    final Lane lane;
    private final Path logs;
    private final PrintStream results;
    private volatile long startedNs = System.nanoTime();
    private volatile int number;

    Recorder(String signature, Path folder, PrintStream results) {
        this.lane = new Lane(signature.substring(0, signature.indexOf('(')));
        this.logs = folder.resolve("logs");
        this.results = results;
    }

    /** Returns for how long the current case has been running. */
    long seconds() {
        return TimeUnit.NANOSECONDS.toSeconds(System.nanoTime() - startedNs);
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (test.isTest()) number++;
        else if (test.getParentId().isPresent()) return;
        // Number 0 holds the logs of a cluster that the class starts before its first case.
        startedNs = System.nanoTime();
        lane.beginCase(logs.resolve(lane.method + "-" + number));
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        number++;
        write("skipped", test.getDisplayName(), reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Throwable error = result.getThrowable().orElse(null);
        if (error != null) {
            error.printStackTrace(lane.output);
            boolean isSkipped = result.getStatus() == TestExecutionResult.Status.ABORTED;
            write(isSkipped ? "skipped" : "failed", test.getDisplayName(), describe(error));
        } else if (test.isTest()) {
            String status = lane.wording.isEmpty() ? "passed" : "wording";
            write(status, test.getDisplayName(), needs() + String.join("; ", lane.wording));
        }
        if (test.getParentId().isEmpty()) lane.output.close();
    }

    private String describe(Throwable error) {
        List<String> places = Arrays.stream(error.getStackTrace())
            .filter(frame -> frame.getClassName().matches(".*kafka.*Test(Base)?"))
            .limit(2)
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber())
            .toList();
        Throwable root = error;
        while (root.getCause() != null) root = root.getCause();
        return needs() + places + " " + error + (root == error ? "" : ", caused by " + root);
    }

    private String needs() {
        return lane.needs.isEmpty() ? "" : "needs " + lane.needs + " ";
    }

    void write(String status, String variant, String detail) {
        results.println(Stream.of(status, lane.method, number, seconds(), variant, detail)
            .map(field -> field.toString().replaceAll("\\s+", " "))
            .collect(Collectors.joining("\t")));
    }
}
