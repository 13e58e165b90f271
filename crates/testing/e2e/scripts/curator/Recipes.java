// Apache Curator, unmodified (Debian's libcurator-*-java): its recipes between two clients, each at a member of its own.
// Called with the addresses of two members and a node to stay below; says "well" in the end if everything was as Curator promises.

import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.ExponentialBackoffRetry;

public final class Recipes {
    /** Nodes that stay. Below one that goes with its last child, Curator may find it there and gone before it creates the next. */
    private static final List<String> FOLDERS = List.of("/locks", "/leaders", "/barriers", "/counters", "/caches", "/nodes",
        "/services", "/queues");

    public static void main(String[] told) throws Exception {
        try (CuratorFramework one = client(told[0], told[2]); CuratorFramework other = client(told[1], told[2])) {
            for (String folder : FOLDERS) {
                one.create().forPath(folder);
            }
            List<Room> rooms = List.of(new Locks(one, other), new Values(one, other), new Caches(one, other),
                new Nodes(one, other), new Queues(one, other));
            for (Room room : rooms) {
                room.visit();
                System.out.println("visited " + room.getClass().getSimpleName());
            }
        }
        System.out.println("well");
    }

    private static CuratorFramework client(String address, String namespace) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.builder()
            .connectString(address).namespace(namespace).ensembleTracker(false).retryPolicy(new ExponentialBackoffRetry(100, 5)).build();
        client.start();
        Room.ensure(client.blockUntilConnected((int) Room.PATIENCE_SECONDS, TimeUnit.SECONDS), "a connection to " + address);
        return client;
    }
}
