import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * Administers a cluster through DefaultMQAdminExt, the library of the RocketMQ Dashboard and of mqadmin. Prints "all well", or the
 * first answer that is wrong.
 *
 * Arguments: the members, separated by semicolons. The set "bset" of the cluster "C1" has two brokers in sync.
 */
public class Dashboard {
    private static final long PATIENCE_MILLISECONDS = 170_000;

    public static void main(String[] arguments) {
        try {
            administer(arguments[0]);
            System.out.println("all well");
        } catch (Exception error) {
            System.out.println("failed " + error);
        }
        System.exit(0);
    }

    private static void administer(String servers) throws Exception {
        String member = servers.split(";")[0];
        DefaultMQAdminExt admin = new DefaultMQAdminExt(PATIENCE_MILLISECONDS);
        admin.setNamesrvAddr(servers);
        admin.start();

        await("both brokers", () -> {
            var set = admin.examineBrokerClusterInfo().getBrokerAddrTable().get("bset");
            return set != null && set.getBrokerAddrs().size() == 2 && set.getBrokerAddrs().containsKey(0L);
        });
        var cluster = admin.examineBrokerClusterInfo();
        require("the cluster", cluster.getClusterAddrTable().get("C1").equals(Set.of("bset")));
        String master = cluster.getBrokerAddrTable().get("bset").getBrokerAddrs().get(0L);

        admin.createAndUpdateTopicConfig(master, new TopicConfig("orders", 3, 3, 6));
        await("the new topic", () -> admin.fetchAllTopicList().getTopicList().contains("orders"));
        await("its cluster", () -> admin.fetchTopicsByCLuster("C1").getTopicList().contains("orders"));
        await("its route", () -> admin.examineTopicRouteInfo("orders").getQueueDatas().get(0).getWriteQueueNums() == 3);
        require("its queues", admin.examineTopicStats("orders").getOffsetTable().size() == 3);
        require("its clusters", admin.getTopicClusterList("orders").equals(Set.of("C1")));

        require("topics without writes", admin.wipeWritePermOfBroker(member, "bset") > 0);
        require("topics with writes", admin.addWritePermOfBroker(member, "bset") > 0);
        admin.createAndUpdateKvConfig("space", "key", "value");
        await("a value", () -> "value".equals(admin.getKVConfig("space", "key")));
        require("a namespace", admin.getKVListByNamespace("space").getTable().size() == 1);
        admin.deleteKvConfig("space", "key");
        require("the settings", admin.getNameServerConfig(List.of(member)).get(member).containsKey("listenPort"));

        require("the controller", admin.getControllerMetaData(member).getControllerLeaderAddress() != null);
        var replicas = admin.getInSyncStateData(member, List.of("bset")).getReplicasInfoTable().get("bset");
        require("the master", master.equals(replicas.getMasterAddress()) && replicas.getInSyncReplicas().size() == 2);

        admin.deleteTopicInBroker(Set.of(master), "orders");
        admin.deleteTopicInNameServer(Set.of(servers.split(";")), "orders");
        await("the end of the topic", () -> !admin.fetchAllTopicList().getTopicList().contains("orders"));
    }

    private static void require(String subject, boolean holds) {
        if (!holds) {
            throw new IllegalStateException("wrong answer: " + subject);
        }
    }

    /** Brokers register a moment after a change. Until then a member may refuse the question. */
    private static void await(String subject, Callable<Boolean> holds) throws Exception {
        long deadline = System.currentTimeMillis() + PATIENCE_MILLISECONDS;
        while (true) {
            try {
                if (holds.call()) {
                    return;
                }
            } catch (MQClientException refusal) {
                require(subject + ": " + refusal, System.currentTimeMillis() < deadline);
            }
            require(subject, System.currentTimeMillis() < deadline);
            Thread.sleep(100);
        }
    }
}
