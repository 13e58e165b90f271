import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.helix.HelixConstants.ChangeType;
import org.apache.helix.controller.dataproviders.ResourceControllerDataProvider;
import org.apache.helix.controller.rebalancer.waged.constraints.ConstraintBasedAlgorithmFactory;
import org.apache.helix.controller.rebalancer.waged.model.ClusterModelProvider;
import org.apache.helix.model.BuiltInStateModelDefinitions;
import org.apache.helix.model.ClusterConfig;
import org.apache.helix.model.IdealState;
import org.apache.helix.model.InstanceConfig;
import org.apache.helix.model.LiveInstance;
import org.apache.helix.model.Partition;
import org.apache.helix.model.Resource;
import org.apache.helix.model.ResourceAssignment;

/**
 * The algorithm of Helix's WAGED rebalancer, in the order of its controller: a new baseline, the repair of lost
 * replicas, then partial rebalances until one changes nothing. The start is also the previous baseline.
 */
final class Helix extends Peer<Map<String, ResourceAssignment>> {
    private static final String STATE_MODEL = BuiltInStateModelDefinitions.LeaderStandby.name();
    private static final String PRIMARY = "LEADER";
    private static final String SECONDARY = "STANDBY";

    /** The controller has no such limit. A benchmark must end even if the assignment never stops changing. */
    private static final int MOST_PARTIAL_REBALANCES = 10;

    public static void main(String[] arguments) throws Exception {
        new Helix().serve();
    }

    @Override
    Callable<Map<String, ResourceAssignment>> prepare(Problem problem) {
        ResourceControllerDataProvider cluster = cluster(problem);
        var resources = new HashMap<String, Resource>();
        var start = new HashMap<String, ResourceAssignment>();
        problem.sets().forEach((name, shards) -> {
            var resource = new Resource(name);
            shards.forEach(shard -> resource.addPartition(partition(shard).getPartitionName()));
            resources.put(name, resource);
            shards.stream().filter(shard -> !shard.nodes().isEmpty()).forEach(shard ->
                start.computeIfAbsent(name, ResourceAssignment::new).addReplicaMap(partition(shard), states(shard)));
        });
        Set<String> running = problem.zones().keySet();
        boolean hasLoss = problem.sets().values().stream().flatMap(List::stream).anyMatch(shard -> !running.containsAll(shard.nodes()));
        var algorithm = ConstraintBasedAlgorithmFactory.getInstance(ClusterConfig.DEFAULT_GLOBAL_REBALANCE_PREFERENCE);
        Map<ChangeType, Set<String>> changes = Map.of(ChangeType.INSTANCE_CONFIG, new HashSet<>(running));
        return () -> {
            var model = ClusterModelProvider.generateClusterModelForBaseline(cluster, resources, running, changes, start);
            Map<String, ResourceAssignment> baseline = algorithm.calculate(model).getOptimalResourceAssignment();
            Map<String, ResourceAssignment> best = start;
            if (hasLoss) {
                model = ClusterModelProvider.generateClusterModelForEmergencyRebalance(cluster, resources, running, best);
                best = algorithm.calculate(model).getOptimalResourceAssignment();
            }
            for (int round = 0; round < MOST_PARTIAL_REBALANCES; round++) {
                model = ClusterModelProvider.generateClusterModelForPartialRebalance(cluster, resources, running, baseline, best);
                Map<String, ResourceAssignment> next = algorithm.calculate(model).getOptimalResourceAssignment();
                if (next.equals(best)) {
                    break;
                }
                best = next;
            }
            return best;
        };
    }

    @Override
    List<String> nodes(Map<String, ResourceAssignment> plan, Shard shard) {
        var nodes = new ArrayList<String>();
        Map<String, String> states = plan.get(shard.set()).getReplicaMap(partition(shard));
        states.forEach((node, state) -> nodes.add(state.equals(PRIMARY) ? 0 : nodes.size(), node));
        return nodes;
    }

    private static Partition partition(Shard shard) {
        return new Partition(shard.set() + "_" + shard.number());
    }

    private static Map<String, String> states(Shard shard) {
        var states = new HashMap<String, String>();
        shard.nodes().forEach(node -> states.put(node, states.isEmpty() ? PRIMARY : SECONDARY));
        return states;
    }

    private static ResourceControllerDataProvider cluster(Problem problem) {
        var instances = new HashMap<String, InstanceConfig>();
        problem.zones().forEach((name, zone) -> {
            var instance = new InstanceConfig(name);
            instance.setDomain(Map.of("zone", zone, "instance", name));
            instances.put(name, instance);
        });
        var cluster = new ResourceControllerDataProvider("benchmark");
        cluster.setClusterConfig(config(problem));
        cluster.setInstanceConfigMap(instances);
        cluster.setLiveInstances(instances.keySet().stream().map(LiveInstance::new).toList());
        cluster.setStateModelDefMap(Map.of(STATE_MODEL, BuiltInStateModelDefinitions.LeaderStandby.getStateModelDefinition()));
        cluster.setIdealStates(problem.sets().values().stream().map(shards -> idealState(problem, shards)).toList());
        return cluster;
    }

    /** Without a capacity, WAGED moves nothing to a new node. Each replica weighs 1, and the cluster is half full. */
    private static ClusterConfig config(Problem problem) {
        int replicas = problem.replicas() * problem.sets().values().stream().mapToInt(List::size).sum();
        var config = new ClusterConfig("benchmark");
        config.setTopologyAwareEnabled(true);
        config.setTopology("/zone/instance");
        config.setFaultZoneType("zone");
        config.setInstanceCapacityKeys(List.of("replicas"));
        config.setDefaultInstanceCapacityMap(Map.of("replicas", 2 * replicas / problem.zones().size()));
        config.setDefaultPartitionWeightMap(Map.of("replicas", 1));
        return config;
    }

    private static IdealState idealState(Problem problem, List<Shard> shards) {
        var state = new IdealState(shards.get(0).set());
        state.setRebalanceMode(IdealState.RebalanceMode.FULL_AUTO);
        state.setStateModelDefRef(STATE_MODEL);
        state.setReplicas(Integer.toString(problem.replicas()));
        state.setNumPartitions(shards.size());
        shards.forEach(shard -> state.setPreferenceList(partition(shard).getPartitionName(), new ArrayList<>()));
        return state;
    }
}
