import java.nio.charset.StandardCharsets;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;

/** Two clients, each at a member of its own, and what is tried with them. */
abstract class Room {
    static final long PATIENCE_SECONDS = 30;
    private static final ExecutorService BESIDE = Executors.newCachedThreadPool(work -> {
        Thread thread = new Thread(work);
        thread.setDaemon(true);
        return thread;
    });

    final CuratorFramework one;
    final CuratorFramework other;

    Room(CuratorFramework one, CuratorFramework other) {
        this.one = one;
        this.other = other;
    }

    /** Tries everything in this room; throws if something is not as Curator promises. */
    abstract void visit() throws Exception;

    /** A server may be behind another, but not behind a write that it has answered. */
    static void catchUp(CuratorFramework client) throws Exception {
        client.create().orSetData().forPath("/caught-up");
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    static String text(byte[] bytes) {
        return new String(bytes, StandardCharsets.UTF_8);
    }

    static void ensure(boolean holds, String what) {
        if (!holds) {
            throw new IllegalStateException("it should be: " + what);
        }
    }

    static <T> Future<T> beside(Callable<T> work) {
        return BESIDE.submit(work);
    }

    static <T> T result(Future<T> work) throws Exception {
        return work.get(2 * PATIENCE_SECONDS, TimeUnit.SECONDS);
    }

    static void eventually(Callable<Boolean> wanted, String what) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_SECONDS);
        while (!wanted.call()) {
            ensure(System.nanoTime() < end, what);
            TimeUnit.MILLISECONDS.sleep(20);
        }
    }
}
