import java.io.File;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import org.apache.shardingsphere.elasticjob.api.JobConfiguration;
import org.apache.shardingsphere.elasticjob.api.ShardingContext;
import org.apache.shardingsphere.elasticjob.lite.api.bootstrap.impl.ScheduleJobBootstrap;
import org.apache.shardingsphere.elasticjob.reg.zookeeper.ZookeeperConfiguration;
import org.apache.shardingsphere.elasticjob.reg.zookeeper.ZookeeperRegistryCenter;
import org.apache.shardingsphere.elasticjob.simple.job.SimpleJob;

/** Handles the files in `orders/SHARD`. The line `hold` blocks its next run until `release`. Any other line reads that node of the job. */
public class ElasticJobWorker implements SimpleJob {
    record Hold(CompletableFuture<String> reached, CompletableFuture<String> released) {}

    static volatile Hold hold;

    public static void main(String[] arguments) {
        var configuration = new ZookeeperConfiguration(arguments[0], "jobs");
        configuration.setSessionTimeoutMilliseconds(20_000);
        // The first connection may take this long for each retry.
        configuration.setMaxSleepTimeMilliseconds(20_000);
        var registry = new ZookeeperRegistryCenter(configuration);
        registry.init();
        var job = JobConfiguration.newBuilder("orders", Integer.parseInt(arguments[1]))
            .cron("0/2 * * * * ?").failover(true).reconcileIntervalMinutes(1).build();
        new ScheduleJobBootstrap(registry, new ElasticJobWorker(), job).schedule();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var line = input.nextLine();
            Object reply = switch (line) {
                case "hold" -> {
                    hold = new Hold(new CompletableFuture<>(), new CompletableFuture<>());
                    yield hold.reached().join();
                }
                case "release" -> hold.released().complete("released");
                default -> registry.getDirectly("/orders/" + line);
            };
            System.out.println("=> " + reply);
        }
    }

    @Override
    public void execute(ShardingContext context) {
        var current = hold;
        if (current != null) {
            current.reached().complete("held");
            current.released().join();
        }
        for (var order : new File("orders/" + context.getShardingItem()).listFiles()) {
            System.out.println("handled " + order.getName());
            order.delete();
        }
    }
}
