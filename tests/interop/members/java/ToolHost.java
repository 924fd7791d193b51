import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/**
 * Runs Kafka's tools repeatedly in one JVM. Each line of standard input holds a class and its
 * arguments, separated by tabs. The program prints the tool's output, followed by a line with a
 * form feed and the exit code.
 *
 * <p>If the program gets a directory as its argument, each tool uses the files stdin, stdout and
 * stderr in that directory as its streams instead.
 */
final class ToolHost {
    private static int status;
    private static boolean ended;

    private ToolHost() {
    }

    public static void main(String[] directory) throws Exception {
        PrintStream answers = System.out;
        interceptExits();
        BufferedReader lines = new BufferedReader(
                new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            ByteArrayOutputStream printed = new ByteArrayOutputStream();
            PrintStream caught = new PrintStream(printed, true, StandardCharsets.UTF_8);
            System.setOut(caught);
            System.setErr(caught);
            String[] words = line.split("\t", -1);
            String[] arguments = Arrays.copyOfRange(words, 1, words.length);
            if (directory.length == 0) {
                run(words[0], arguments);
            } else {
                runWithFiles(words[0], arguments, directory[0]);
            }
            caught.flush();
            String all = printed.toString(StandardCharsets.UTF_8);
            answers.print(all.isEmpty() || all.endsWith("\n") ? all : all + "\n");
            answers.print("\f" + status + "\n");
            answers.flush();
        }
    }

    /** Keeps the tools from exiting. Reflection is needed because Kafka 4.4 moved the class. */
    private static void interceptExits() throws Exception {
        Class<?> exit;
        try {
            exit = Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException beforeKafka44) {
            exit = Class.forName("org.apache.kafka.common.utils.Exit");
        }
        Class<?> type = Class.forName(exit.getName() + "$Procedure");
        Object procedure = Proxy.newProxyInstance(
                type.getClassLoader(), new Class<?>[] {type}, (self, method, arguments) -> {
                    end((Integer) arguments[0]);
                    return null;
                });
        exit.getMethod("setExitProcedure", type).invoke(null, procedure);
        exit.getMethod("setHaltProcedure", type).invoke(null, procedure);
    }

    private static void runWithFiles(String name, String[] arguments, String directory)
            throws Exception {
        try (FileInputStream in = new FileInputStream(directory + "/stdin");
                PrintStream out = new PrintStream(directory + "/stdout", StandardCharsets.UTF_8);
                PrintStream err = new PrintStream(directory + "/stderr", StandardCharsets.UTF_8)) {
            System.setIn(in);
            System.setOut(out);
            System.setErr(err);
            run(name, arguments);
        }
    }

    private static void run(String name, String[] arguments) throws Exception {
        status = 0;
        ended = false;
        Method method = Class.forName(name).getDeclaredMethod("main", String[].class);
        method.setAccessible(true);
        try {
            method.invoke(null, (Object) arguments);
        } catch (InvocationTargetException wrapped) {
            if (!ended) {
                status = 1;
                wrapped.getCause().printStackTrace();
            }
        }
    }

    /** Discards further output, because a real process would have exited by now. */
    private static void end(int code) {
        if (!ended) {
            ended = true;
            status = code;
            PrintStream nobody = new PrintStream(OutputStream.nullOutputStream());
            System.setOut(nobody);
            System.setErr(nobody);
        }
        throw new IllegalStateException("the tool has ended");
    }
}
