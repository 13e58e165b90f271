package trial;

import java.time.Duration;
import java.util.List;
import java.util.Scanner;

/** The lines that long-runs/src/clients/redis/program.rs describes. A program overrides the commands that its library has. */
abstract class Lines {
    /** The password of Sentinels and servers, or null. */
    static final String PASSWORD = System.getenv("PASSWORD");
    /** Longer than any pause of a member. A command that timed out could otherwise arrive after a later one. */
    static final Duration TIMEOUT = Duration.ofMinutes(1);

    final List<String> addresses;
    /** The name of the replica set. If it is empty, the only address is that of a server. */
    final String set;

    Lines(String[] arguments) {
        addresses = List.of(arguments[0].split(","));
        set = arguments[1];
    }

    void write(String number) throws Exception {
        throw new UnsupportedOperationException();
    }

    boolean acquire(String name, Duration lease, Duration wait) throws Exception {
        throw new UnsupportedOperationException();
    }

    boolean extend(String name, Duration lease) throws Exception {
        throw new UnsupportedOperationException();
    }

    void release(String name) throws Exception {
        throw new UnsupportedOperationException();
    }

    /** Answers each line, and exits at the end of the input. */
    final void serve() {
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            try {
                System.out.println(execute(input.nextLine().split(" ")) ? "= ok" : "= busy");
            } catch (Exception error) {
                System.out.println("= failed " + error + ", caused by " + error.getCause());
            }
        }
        System.exit(0);
    }

    private boolean execute(String[] words) throws Exception {
        Duration lease = words.length > 2 ? Duration.ofSeconds(Long.parseLong(words[2])) : null;
        switch (words[0]) {
            case "write" -> write(words[1]);
            case "acquire" -> {
                return acquire(words[1], lease, Duration.ofMillis(Long.parseLong(words[3])));
            }
            case "extend" -> {
                return extend(words[1], lease);
            }
            case "release" -> release(words[1]);
            default -> throw new IllegalArgumentException("unknown command: " + words[0]);
        }
        return true;
    }
}
