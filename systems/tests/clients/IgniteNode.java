// A server node of Ignite. Its requests are `nodes`, `fill CACHE ENTRIES`, and `intact CACHE ENTRIES`, which counts the correct entries.

import java.nio.file.Path;
import java.util.Scanner;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.ignite.Ignite;
import org.apache.ignite.IgniteCache;
import org.apache.ignite.Ignition;
import org.apache.ignite.cache.CacheWriteSynchronizationMode;
import org.apache.ignite.cache.affinity.rendezvous.RendezvousAffinityFunction;
import org.apache.ignite.cluster.ClusterNode;
import org.apache.ignite.configuration.CacheConfiguration;
import org.apache.ignite.configuration.IgniteConfiguration;
import org.apache.ignite.spi.discovery.zk.ZookeeperDiscoverySpi;

public class IgniteNode {
    public static void main(String[] arguments) {
        Ignite ignite = Ignition.start(new IgniteConfiguration()
            .setDiscoverySpi(new ZookeeperDiscoverySpi().setZkConnectionString(arguments[0]).setSessionTimeout(20_000))
            .setConsistentId(arguments[1])
            .setWorkDirectory(Path.of(arguments[1]).toAbsolutePath().toString())
            .setFailureDetectionTimeout(60_000)
            .setLocalHost("127.0.0.1"));
        System.out.println("the node has joined");
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            Object reply = switch (input.next()) {
                case "nodes" -> ignite.cluster().nodes().stream().map(ClusterNode::consistentId).sorted().toList();
                case "fill" -> fill(ignite, input.next(), input.nextInt());
                case "intact" -> intact(ignite.cache(input.next()), input.nextInt());
                default -> throw new IllegalArgumentException("unknown request");
            };
            System.out.println("=> " + reply);
        }
    }

    static int fill(Ignite ignite, String name, int count) {
        var cache = ignite.createCache(new CacheConfiguration<Integer, String>(name)
            .setBackups(1)
            .setAffinity(new RendezvousAffinityFunction(false, 32))
            .setWriteSynchronizationMode(CacheWriteSynchronizationMode.FULL_SYNC));
        var entries = new TreeMap<Integer, String>();
        IntStream.range(0, count).forEach(key -> entries.put(key, name + key));
        cache.putAll(entries);
        return cache.getAll(entries.keySet()).size();
    }

    static long intact(IgniteCache<Integer, String> cache, int count) {
        var entries = cache.getAll(IntStream.range(0, count).boxed().collect(Collectors.toSet()));
        return entries.entrySet().stream().filter(entry -> entry.getValue().equals(cache.getName() + entry.getKey())).count();
    }
}
