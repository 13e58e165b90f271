import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.queue.DistributedDelayQueue;
import org.apache.curator.framework.recipes.queue.DistributedIdQueue;
import org.apache.curator.framework.recipes.queue.DistributedPriorityQueue;
import org.apache.curator.framework.recipes.queue.DistributedQueue;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.recipes.queue.SimpleDistributedQueue;
import org.apache.curator.framework.state.ConnectionState;

/** Queues, simple ones and such that hand out. */
final class Queues extends Room {
    Queues(CuratorFramework one, CuratorFramework other) {
        super(one, other);
    }

    @Override
    void visit() throws Exception {
        queues();
        consumers();
    }

    private void queues() throws Exception {
        SimpleDistributedQueue in = new SimpleDistributedQueue(one, "/queues/simple");
        SimpleDistributedQueue out = new SimpleDistributedQueue(other, "/queues/simple");
        Future<Boolean> taken = beside(() -> {
            for (int number = 0; number < 20; number++) {
                byte[] item = out.poll(PATIENCE_SECONDS, TimeUnit.SECONDS);
                ensure(item != null && text(item).equals("" + number), "items in their order");
            }
            return true;
        });
        for (int number = 0; number < 20; number++) {
            in.offer(bytes("" + number));
        }
        ensure(result(taken), "all items");
    }

    private void consumers() throws Exception {
        BlockingQueue<String> taken = new LinkedBlockingQueue<>();
        // Only one of the two has a consumer; with a path for locks no item is lost to a consumer that dies.
        try (DistributedQueue<String> in = builder(one, null, "/queues/plain").buildQueue();
                DistributedQueue<String> out = builder(other, taken, "/queues/plain").lockPath("/queues/locks").buildQueue()) {
            in.start();
            for (int number = 0; number < 10; number++) {
                in.put("" + number);
            }
            ensure(in.flushPuts(PATIENCE_SECONDS, TimeUnit.SECONDS), "items that arrive");
            out.start();
            for (int number = 0; number < 10; number++) {
                took(taken, "" + number);
            }
        }
        try (DistributedPriorityQueue<String> in = builder(one, null, "/queues/priority").buildPriorityQueue(0);
                DistributedPriorityQueue<String> out = builder(other, taken, "/queues/priority").buildPriorityQueue(0)) {
            in.start();
            in.put("late", 9);
            in.put("soon", 1);
            ensure(in.flushPuts(PATIENCE_SECONDS, TimeUnit.SECONDS), "items that arrive");
            out.start();
            took(taken, "soon");
            took(taken, "late");
        }
        try (DistributedDelayQueue<String> in = builder(one, null, "/queues/delay").buildDelayQueue();
                DistributedDelayQueue<String> out = builder(other, taken, "/queues/delay").buildDelayQueue()) {
            out.start();
            in.start();
            long due = System.currentTimeMillis() + 300;
            in.put("delayed", due);
            took(taken, "delayed");
            ensure(System.currentTimeMillis() >= due, "an item before its time");
        }
        try (DistributedIdQueue<String> in = builder(one, null, "/queues/id").buildIdQueue();
                DistributedIdQueue<String> out = builder(other, taken, "/queues/id").buildIdQueue()) {
            in.start();
            in.put("unwanted", "a");
            in.put("wanted", "b");
            ensure(in.flushPuts(PATIENCE_SECONDS, TimeUnit.SECONDS), "items that arrive");
            eventually(() -> in.remove("a") == 1, "an item that is taken back");
            out.start();
            took(taken, "wanted");
        }
        ensure(taken.isEmpty(), "nothing twice: " + taken);
    }

    private static void took(BlockingQueue<String> taken, String wanted) throws Exception {
        String next = taken.poll(PATIENCE_SECONDS, TimeUnit.SECONDS);
        ensure(wanted.equals(next), wanted + " is handed out, and not " + next);
    }

    private static QueueBuilder<String> builder(CuratorFramework client, BlockingQueue<String> taken, String path) {
        QueueConsumer<String> consumer = taken == null ? null : new QueueConsumer<>() {
            @Override
            public void consumeMessage(String item) {
                taken.add(item);
            }

            @Override
            public void stateChanged(CuratorFramework changed, ConnectionState state) {
                // Nobody is killed here.
            }
        };
        QueueSerializer<String> plain = new QueueSerializer<>() {
            @Override
            public byte[] serialize(String item) {
                return bytes(item);
            }

            @Override
            public String deserialize(byte[] item) {
                return text(item);
            }
        };
        // One thread, so that what is handed out first is also taken first.
        return QueueBuilder.builder(client, consumer, plain, path).executor(Runnable::run);
    }
}
