import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.api.transaction.CuratorOp;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.framework.recipes.cache.TreeCacheEvent;
import org.apache.curator.retry.RetryForever;

/** Writes nodes with long names, and counts those in a TreeCache. Arguments: the servers, and the number of nodes. */
@SuppressWarnings("deprecation")
public class CachedTree {
    static final String PARENT = "/providers";
    static final int BATCH = 500;

    public static void main(String[] arguments) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], new RetryForever(500));
        client.start();
        client.create().forPath(PARENT);
        TreeCache cache = new TreeCache(client, PARENT);
        Scanner input = new Scanner(System.in);
        while (input.hasNext()) {
            String command = input.next();
            Object reply = switch (command) {
                case "create", "set" -> write(client, command.equals("create"), Integer.parseInt(arguments[1]), input.next().getBytes());
                case "cache" -> fill(cache);
                case "count" -> count(cache, input.next().getBytes());
                case "server" -> server(client);
                default -> throw new IllegalArgumentException(command);
            };
            System.out.println("=> " + reply);
        }
    }

    static String write(CuratorFramework client, boolean isNew, int nodes, byte[] value) throws Exception {
        for (int first = 0; first < nodes; first += BATCH) {
            List<CuratorOp> batch = new ArrayList<>();
            for (int node = first; node < first + BATCH; node++) {
                String path = PARENT + "/" + String.format("%05d", node).repeat(100);
                batch.add(isNew ? client.transactionOp().create().forPath(path, value) : client.transactionOp().setData().forPath(path, value));
            }
            client.transaction().forOperations(batch);
        }
        return "written";
    }

    static String fill(TreeCache cache) throws Exception {
        CountDownLatch initialized = new CountDownLatch(1);
        cache.getListenable().addListener((client, event) -> {
            if (event.getType() == TreeCacheEvent.Type.INITIALIZED) {
                initialized.countDown();
            }
        });
        cache.start();
        initialized.await();
        return "initialized";
    }

    static long count(TreeCache cache, byte[] value) {
        return cache.getCurrentChildren(PARENT).values().stream().filter(node -> Arrays.equals(node.getData(), value)).count();
    }

    /** The address of the server that answers. Only the client's description shows it. */
    static String server(CuratorFramework client) throws Exception {
        client.checkExists().forPath(PARENT);
        return client.getZookeeperClient().getZooKeeper().toString().replaceAll(".*remoteserver:\\S*/(\\S+).*", "$1");
    }
}
