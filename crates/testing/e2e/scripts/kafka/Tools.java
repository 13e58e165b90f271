import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/**
 * Kafka's command-line tools in one process. Each line of the input is the name of a script and its arguments, separated by tabs. The
 * answer is what the tool prints, and behind it a line with its exit code.
 */
public final class Tools {
    /** Newer releases have the first of several classes. */
    private static final Map<String, List<String>> CLASSES = Map.of(
            "kafka-topics", List.of("org.apache.kafka.tools.TopicCommand"),
            "kafka-configs", List.of("org.apache.kafka.tools.ConfigCommand", "kafka.admin.ConfigCommand"),
            "kafka-reassign-partitions", List.of("org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
            "kafka-leader-election", List.of("org.apache.kafka.tools.LeaderElectionCommand"),
            "kafka-acls", List.of("org.apache.kafka.tools.AclCommand", "kafka.admin.AclCommand"),
            "kafka-features", List.of("org.apache.kafka.tools.FeatureCommand"),
            "kafka-metadata-quorum", List.of("org.apache.kafka.tools.MetadataQuorumCommand"));
    private static final List<String> EXITS =
            List.of("org.apache.kafka.common.utils.internals.Exit", "org.apache.kafka.common.utils.Exit");

    /** Ends a tool in the place of the process. */
    private static final class Ended extends Error {
        private static final long serialVersionUID = 1;

        Ended() {
            super("the tool has ended", null, false, false);
        }
    }

    /** The first exit code counts: some tools take the error above for a failure, and end again. */
    private static Integer code;

    private Tools() {}

    public static void main(String[] arguments) throws Exception {
        Class<?> exit = first(EXITS);
        Class<?> procedure = Class.forName(exit.getName() + "$Procedure");
        Object end = Proxy.newProxyInstance(procedure.getClassLoader(), new Class<?>[] {procedure}, (self, method, values) -> {
            code = code == null ? (Integer) values[0] : code;
            throw new Ended();
        });
        exit.getMethod("setExitProcedure", procedure).invoke(null, end);

        PrintStream answers = System.out;
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            ByteArrayOutputStream printed = new ByteArrayOutputStream();
            PrintStream stream = new PrintStream(printed, true, StandardCharsets.UTF_8);
            System.setOut(stream);
            System.setErr(stream);
            // Tools in Scala would keep the streams of their first call.
            scala.Console$.MODULE$.setOutDirect(stream);
            scala.Console$.MODULE$.setErrDirect(stream);
            code = null;
            run(line.split("\t"), stream);
            answers.println(printed.toString(StandardCharsets.UTF_8));
            answers.println("exit code " + (code == null ? 0 : code));
            answers.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void run(String[] words, PrintStream stream) throws Exception {
        Method main = first(CLASSES.get(words[0])).getMethod("main", String[].class);
        try {
            main.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
        } catch (InvocationTargetException failure) {
            if (!(failure.getCause() instanceof Ended)) {
                failure.getCause().printStackTrace(stream);
                code = 1;
            }
        }
    }

    private static Class<?> first(List<String> names) throws ClassNotFoundException {
        for (String name : names.subList(0, names.size() - 1)) {
            try {
                return Class.forName(name);
            } catch (ClassNotFoundException missing) {
                // An older release: the next name.
            }
        }
        return Class.forName(names.get(names.size() - 1));
    }
}
