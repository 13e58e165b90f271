import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;

/** An allocator that answers the benchmark on standard input and output. The head of src/peer.rs has the format. */
abstract class Peer<Plan> {
    /** A shard and its nodes, the primary first. A node without a zone in the problem is lost. */
    record Shard(String set, int number, List<String> nodes) {}

    /** The zone of each running node, the shards of each set, and the replicas that a shard should have. */
    record Problem(Map<String, String> zones, Map<String, List<Shard>> sets, int replicas) {}

    /** Builds the allocator's input, and returns the work whose time counts. */
    abstract Callable<Plan> prepare(Problem problem);

    /** The planned nodes of a shard, the primary first if the plan names one. */
    abstract List<String> nodes(Plan plan, Shard shard);

    /** Answers problems until the input ends. */
    final void serve() throws Exception {
        PrintStream answers = System.out;
        // The libraries' log messages must not reach the answers.
        System.setOut(System.err);
        start();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var zones = new LinkedHashMap<String, String>();
        var sets = new LinkedHashMap<String, List<Shard>>();
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            List<String> words = List.of(line.split(" "));
            switch (words.get(0)) {
                case "node" -> zones.put(words.get(1), words.get(2));
                case "shard" -> {
                    List<Shard> set = sets.computeIfAbsent(words.get(1), name -> new ArrayList<>());
                    set.add(new Shard(words.get(1), set.size(), words.subList(2, words.size())));
                }
                case "plan" -> {
                    answers.print(answer(new Problem(zones, sets, Integer.parseInt(words.get(1)))));
                    answers.flush();
                    zones.clear();
                    sets.clear();
                }
                default -> throw new IllegalArgumentException("unknown line: " + line);
            }
        }
    }

    /** Runs once, before the first problem. */
    void start() {}

    private String answer(Problem problem) throws Exception {
        Callable<Plan> work = prepare(problem);
        Map<Long, Long> before = threadNanoseconds();
        Plan plan = work.call();
        long nanoseconds = threadNanoseconds().entrySet().stream()
            .mapToLong(thread -> Math.max(0, thread.getValue() - before.getOrDefault(thread.getKey(), 0L)))
            .sum();
        var text = new StringBuilder().append(nanoseconds).append('\n');
        for (List<Shard> set : problem.sets().values()) {
            set.forEach(shard -> text.append(String.join(" ", nodes(plan, shard))).append('\n'));
        }
        return text.toString();
    }

    /** The CPU time of each Java thread. The JVM's compilers and garbage collectors are not among them. */
    private static Map<Long, Long> threadNanoseconds() {
        ThreadMXBean threads = ManagementFactory.getThreadMXBean();
        var times = new LinkedHashMap<Long, Long>();
        Arrays.stream(threads.getAllThreadIds()).forEach(id -> times.put(id, threads.getThreadCpuTime(id)));
        return times;
    }
}
