import java.net.InetAddress;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.core.config.Configurator;
import org.elasticsearch.cluster.ClusterInfo;
import org.elasticsearch.cluster.ClusterModule;
import org.elasticsearch.cluster.ClusterName;
import org.elasticsearch.cluster.ClusterState;
import org.elasticsearch.cluster.metadata.IndexMetadata;
import org.elasticsearch.cluster.metadata.Metadata;
import org.elasticsearch.cluster.node.DiscoveryNode;
import org.elasticsearch.cluster.node.DiscoveryNodeRole;
import org.elasticsearch.cluster.node.DiscoveryNodes;
import org.elasticsearch.cluster.node.VersionInformation;
import org.elasticsearch.cluster.routing.IndexRoutingTable;
import org.elasticsearch.cluster.routing.RecoverySource;
import org.elasticsearch.cluster.routing.RoutingTable;
import org.elasticsearch.cluster.routing.ShardRouting;
import org.elasticsearch.cluster.routing.UnassignedInfo;
import org.elasticsearch.cluster.routing.allocation.RoutingAllocation;
import org.elasticsearch.cluster.routing.allocation.allocator.BalancedShardsAllocator;
import org.elasticsearch.cluster.routing.allocation.allocator.DesiredBalance;
import org.elasticsearch.cluster.routing.allocation.allocator.DesiredBalanceComputer;
import org.elasticsearch.cluster.routing.allocation.allocator.DesiredBalanceInput;
import org.elasticsearch.cluster.routing.allocation.decider.AllocationDeciders;
import org.elasticsearch.common.logging.LogConfigurator;
import org.elasticsearch.common.settings.ClusterSettings;
import org.elasticsearch.common.settings.Settings;
import org.elasticsearch.common.transport.TransportAddress;
import org.elasticsearch.index.Index;
import org.elasticsearch.index.IndexVersion;
import org.elasticsearch.index.shard.ShardId;
import org.elasticsearch.snapshots.SnapshotShardSizeInfo;
import org.elasticsearch.threadpool.ThreadPool;

/** The desired balance of Elasticsearch, with all its deciders. Its only setting makes it aware of zones. */
final class Elasticsearch extends Peer<DesiredBalance> {
    public static void main(String[] arguments) throws Exception {
        new Elasticsearch().serve();
    }

    @Override
    void start() {
        LogConfigurator.configureESLogging();
        Configurator.setRootLevel(Level.ERROR);
    }

    @Override
    Callable<DesiredBalance> prepare(Problem problem) {
        var settings = Settings.builder().put("cluster.routing.allocation.awareness.attributes", "zone").build();
        var known = ClusterSettings.createBuiltInClusterSettings(settings);
        var deciders = new AllocationDeciders(ClusterModule.createAllocationDeciders(settings, known, List.of()));
        var computer = new DesiredBalanceComputer(known, new StoppedClock(), new BalancedShardsAllocator(known));
        var allocation = new RoutingAllocation(deciders, state(problem), ClusterInfo.EMPTY, SnapshotShardSizeInfo.EMPTY, 0);
        var input = new DesiredBalanceInput(1, allocation, List.of());
        return () -> computer.compute(DesiredBalance.INITIAL, input, new ArrayDeque<>(), latest -> true);
    }

    @Override
    List<String> nodes(DesiredBalance plan, Shard shard) {
        return List.copyOf(plan.getAssignment(new ShardId(shard.set(), shard.set(), shard.number())).nodeIds());
    }

    /** With a running clock, a computation that places new shards stops early. */
    private static final class StoppedClock extends ThreadPool {
        @Override
        public long relativeTimeInMillis() {
            return 0;
        }
    }

    private static ClusterState state(Problem problem) {
        var nodes = DiscoveryNodes.builder();
        int port = 0;
        for (Map.Entry<String, String> node : problem.zones().entrySet()) {
            // Each node needs an address of its own. Nothing connects to it.
            var address = new TransportAddress(InetAddress.getLoopbackAddress(), ++port);
            var roles = Set.of(DiscoveryNodeRole.DATA_ROLE);
            String name = node.getKey();
            nodes.add(new DiscoveryNode(name, name, address, Map.of("zone", node.getValue()), roles, VersionInformation.CURRENT));
        }
        var metadata = Metadata.builder();
        var routing = RoutingTable.builder();
        problem.sets().forEach((name, shards) -> {
            var settings = Settings.builder()
                .put(IndexMetadata.SETTING_VERSION_CREATED, IndexVersion.current())
                .put(IndexMetadata.SETTING_INDEX_UUID, name);
            var index = IndexMetadata.builder(name).settings(settings);
            index.numberOfShards(shards.size()).numberOfReplicas(problem.replicas() - 1);
            IndexRoutingTable table = table(problem, new Index(name, name), shards);
            for (Shard shard : shards) {
                var active = table.shard(shard.number()).activeShards().stream();
                index.putInSyncAllocationIds(shard.number(), active.map(one -> one.allocationId().getId()).collect(Collectors.toSet()));
            }
            metadata.put(index);
            routing.add(table);
        });
        return ClusterState.builder(ClusterName.DEFAULT).nodes(nodes).metadata(metadata).routingTable(routing).build();
    }

    /** The first running replica of a shard is its primary, as after a promotion. */
    private static IndexRoutingTable table(Problem problem, Index index, List<Shard> shards) {
        var table = IndexRoutingTable.builder(index);
        var created = new UnassignedInfo(UnassignedInfo.Reason.INDEX_CREATED, null);
        for (Shard shard : shards) {
            var id = new ShardId(index, shard.number());
            List<String> running = shard.nodes().stream().filter(problem.zones()::containsKey).toList();
            for (int place = 0; place < problem.replicas(); place++) {
                RecoverySource source = place == 0 ? RecoverySource.EmptyStoreRecoverySource.INSTANCE : RecoverySource.PeerRecoverySource.INSTANCE;
                var replica = ShardRouting.newUnassigned(id, place == 0, source, created, ShardRouting.Role.DEFAULT);
                table.addShard(place < running.size() ? replica.initialize(running.get(place), null, 0).moveToStarted(0) : replica);
            }
        }
        return table.build();
    }
}
