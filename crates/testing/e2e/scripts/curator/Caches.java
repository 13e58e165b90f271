import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.cache.NodeCache;
import org.apache.curator.framework.recipes.cache.PathChildrenCache;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.framework.recipes.watch.PersistentWatcher;

/** Caches and the watches below them. */
final class Caches extends Room {
    Caches(CuratorFramework one, CuratorFramework other) {
        super(one, other);
    }

    @Override
    void visit() throws Exception {
        caches();
        olderCaches();
    }

    private void caches() throws Exception {
        BlockingQueue<String> told = new LinkedBlockingQueue<>();
        one.create().creatingParentsIfNeeded().forPath("/caches/tree/before", bytes("0"));
        try (CuratorCache cache = CuratorCache.build(one, "/caches/tree");
                PersistentWatcher watcher = new PersistentWatcher(one, "/caches/tree", true)) {
            watcher.start();
            watched(watcher);
            catchUp(one);
            CountDownLatch filled = new CountDownLatch(1);
            cache.listenable().addListener(CuratorCacheListener.builder()
                .afterInitialized().forAll((type, old, now) -> told.add(type.name())).build());
            cache.listenable().addListener(CuratorCacheListener.builder().forInitialized(filled::countDown).build());
            cache.start();
            ensure(filled.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "a cache that is filled");
            ensure(cache.get("/caches/tree/before").isPresent(), "what was there before");
            CountDownLatch seen = new CountDownLatch(3);
            watcher.getListenable().addListener(event -> seen.countDown());
            // One after the other: a cache reads what it is told of, and tells only what it finds by then.
            other.create().forPath("/caches/tree/node", bytes("1"));
            told(told, "NODE_CREATED");
            other.setData().forPath("/caches/tree/node", bytes("2"));
            told(told, "NODE_CHANGED");
            other.delete().forPath("/caches/tree/node");
            told(told, "NODE_DELETED");
            ensure(seen.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "three events of a recursive watch");
        }
    }

    private static void told(BlockingQueue<String> told, String type) throws Exception {
        String next = told.poll(PATIENCE_SECONDS, TimeUnit.SECONDS);
        ensure(type.equals(next), type + " is told, and not " + next);
    }

    /** A watcher sets its watch in the background: it is there when it tells of something. */
    private void watched(PersistentWatcher watcher) throws Exception {
        CountDownLatch first = new CountDownLatch(1);
        org.apache.zookeeper.Watcher probe = event -> first.countDown();
        watcher.getListenable().addListener(probe);
        while (!first.await(50, TimeUnit.MILLISECONDS)) {
            other.setData().forPath("/caches/tree", bytes("probe"));
        }
        watcher.getListenable().removeListener(probe);
    }

    /** The caches of before: Curator still has them, and many programs do. */
    private void olderCaches() throws Exception {
        BlockingQueue<String> told = new LinkedBlockingQueue<>();
        one.create().forPath("/caches/older", bytes("0"));
        try (TreeCache tree = new TreeCache(one, "/caches/older");
                PathChildrenCache children = new PathChildrenCache(one, "/caches/older", true);
                NodeCache node = new NodeCache(one, "/caches/older")) {
            tree.getListenable().addListener((client, event) -> told.add("tree " + event.getType()));
            tree.start();
            told(told, "tree NODE_ADDED");
            told(told, "tree INITIALIZED");
            children.getListenable().addListener((client, event) -> told.add("children " + event.getType()));
            children.start(PathChildrenCache.StartMode.POST_INITIALIZED_EVENT);
            told(told, "children INITIALIZED");
            // It reads once more after its start, and tells if a child has come or gone until then: it has its own count.
            CountDownLatch changed = new CountDownLatch(1);
            node.getListenable().addListener(() -> {
                if (text(node.getCurrentData().getData()).equals("3")) {
                    changed.countDown();
                }
            });
            node.start(true);
            ensure(text(node.getCurrentData().getData()).equals("0"), "what was there before");
            other.create().forPath("/caches/older/child", bytes("1"));
            both(told, "NODE_ADDED", "CHILD_ADDED");
            other.setData().forPath("/caches/older/child", bytes("2"));
            both(told, "NODE_UPDATED", "CHILD_UPDATED");
            ensure(text(children.getCurrentData("/caches/older/child").getData()).equals("2"), "what a child is now");
            ensure(text(tree.getCurrentData("/caches/older/child").getData()).equals("2"), "what a tree is now");
            other.delete().forPath("/caches/older/child");
            both(told, "NODE_REMOVED", "CHILD_REMOVED");
            other.setData().forPath("/caches/older", bytes("3"));
            told(told, "tree NODE_UPDATED");
            ensure(changed.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "a node that changed");
        }
    }

    private static void both(BlockingQueue<String> told, String tree, String children) throws Exception {
        Set<String> wanted = Set.of("tree " + tree, "children " + children);
        Set<String> heard = new HashSet<>();
        for (int event = 0; event < wanted.size(); event++) {
            heard.add(told.poll(PATIENCE_SECONDS, TimeUnit.SECONDS));
        }
        ensure(heard.equals(wanted), wanted + " are told, and not " + heard);
    }
}
