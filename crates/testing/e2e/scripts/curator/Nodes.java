import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.framework.recipes.nodes.PersistentTtlNode;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.curator.x.discovery.ServiceCache;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.curator.x.discovery.ServiceProvider;
import org.apache.zookeeper.CreateMode;

/** Nodes that are kept, groups, services, and the members that serve all this. */
final class Nodes extends Room {
    Nodes(CuratorFramework one, CuratorFramework other) {
        super(one, other);
    }

    @Override
    void visit() throws Exception {
        nodes();
        timeToLive();
        services();
        registered();
        membership();
    }

    private void nodes() throws Exception {
        try (PersistentNode node = new PersistentNode(one, CreateMode.EPHEMERAL, true, "/nodes/kept", bytes("mine"))) {
            node.start();
            ensure(node.waitForInitialCreate(PATIENCE_SECONDS, TimeUnit.SECONDS), "a node that is kept");
            other.delete().forPath(node.getActualPath());
            eventually(() -> other.checkExists().forPath(node.getActualPath()) != null, "a node that comes again");
        }
        try (GroupMember first = new GroupMember(one, "/nodes/group", "first");
                GroupMember second = new GroupMember(other, "/nodes/group", "second")) {
            first.start();
            second.start();
            eventually(() -> first.getCurrentMembers().size() == 2, "both members of a group");
        }
        String path = one.create().creatingParentContainersIfNeeded().withProtection()
            .withMode(CreateMode.EPHEMERAL_SEQUENTIAL).forPath("/nodes/parents/guarded-", bytes(""));
        ensure(path.endsWith("guarded-0000000000") && path.contains("_c_"), "a protected node: " + path);
    }

    private void services() throws Exception {
        ServiceInstance<Void> instance = ServiceInstance.<Void>builder().name("shop").address("10.0.0.1").port(80).build();
        try (ServiceDiscovery<Void> here = discovery(one); ServiceDiscovery<Void> there = discovery(other)) {
            here.registerService(instance);
            eventually(() -> there.queryForInstances("shop").size() == 1, "a service that was registered elsewhere");
            ServiceInstance<Void> found = there.queryForInstances("shop").iterator().next();
            ensure(found.getAddress().equals("10.0.0.1") && found.getPort() == 80, "the address of a service");
            here.unregisterService(instance);
            eventually(() -> there.queryForInstances("shop").isEmpty(), "a service that is gone");
        }
    }

    private static ServiceDiscovery<Void> discovery(CuratorFramework client) throws Exception {
        ServiceDiscovery<Void> discovery = ServiceDiscoveryBuilder.builder(Void.class).client(client).basePath("/services").build();
        discovery.start();
        return discovery;
    }

    private void timeToLive() throws Exception {
        try (PersistentTtlNode node = new PersistentTtlNode(one, "/nodes/ttl", 8000, bytes("mine"))) {
            node.start();
            ensure(node.waitForInitialCreate(PATIENCE_SECONDS, TimeUnit.SECONDS), "a node that is touched");
            // For longer than it lives untouched.
            long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(10000);
            while (System.nanoTime() < end) {
                ensure(one.checkExists().forPath("/nodes/ttl") != null, "a node that lives as long as it is touched");
                TimeUnit.MILLISECONDS.sleep(50);
            }
        }
        eventually(() -> one.checkExists().forPath("/nodes/ttl") == null, "a node that nobody touches goes");
    }

    private void registered() throws Exception {
        ServiceInstance<Void> instance = ServiceInstance.<Void>builder().name("mill").address("10.0.0.2").port(81).build();
        try (ServiceDiscovery<Void> here = discovery(one); ServiceDiscovery<Void> there = discovery(other)) {
            here.registerService(instance);
            eventually(() -> there.queryForInstances("mill").size() == 1, "a service that was registered elsewhere");
            try (ServiceCache<Void> cache = there.serviceCacheBuilder().name("mill").build();
                    ServiceProvider<Void> provider = there.serviceProviderBuilder().serviceName("mill").build()) {
                cache.start();
                provider.start();
                eventually(() -> cache.getInstances().size() == 1, "a cache of services that has one");
                ensure(provider.getInstance().getPort() == 81, "a provider of a service");
                here.unregisterService(instance);
                eventually(() -> cache.getInstances().isEmpty(), "a cache of services that hears of their end");
            }
        }
    }

    /** A client follows the membership by itself, if it is let, and learns of members that it was not told of. */
    private void membership() throws Exception {
        String address = one.getZookeeperClient().getCurrentConnectionString();
        try (CuratorFramework following = CuratorFrameworkFactory.newClient(address, new ExponentialBackoffRetry(100, 5))) {
            following.start();
            eventually(() -> following.getCurrentConfig().getAllMembers().size() == 3, "three members that a client follows");
        }
    }
}
