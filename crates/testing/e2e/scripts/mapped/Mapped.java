// Apache Curator as programs use it, behind mapped ports: Mapped HOST:PORT,HOST:PORT,...
// Writes each line of its standard input to a node until that is acknowledged, then says
// "written LINE through PORT, knows HOST:PORT,HOST:PORT,...": the port it is connected to and the addresses it would try.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.KeeperException;

public final class Mapped {
    private static final int PATIENCE_SECONDS = 60;
    private static final String NODE = "/mapped";
    /** The client's own description is the only place that names the server it is connected to. */
    private static final Pattern SERVER = Pattern.compile("remoteserver:\\S*?:(\\d+)");

    private Mapped() {}

    public static void main(String[] told) throws Exception {
        try (CuratorFramework client = CuratorFrameworkFactory.newClient(told[0], 10_000, 5_000, new RetryNTimes(50, 100))) {
            client.start();
            if (!client.blockUntilConnected(PATIENCE_SECONDS, TimeUnit.SECONDS)) {
                throw new IllegalStateException("no connection to " + told[0]);
            }
            BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                write(client, line);
                System.out.printf("written %s through %s, knows %s%n", line, port(client),
                    client.getZookeeperClient().getCurrentConnectionString());
            }
        }
    }

    private static void write(CuratorFramework client, String line) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_SECONDS);
        while (true) {
            try {
                client.create().orSetData().forPath(NODE, line.getBytes(StandardCharsets.UTF_8));
                return;
            } catch (KeeperException error) {
                if (System.nanoTime() > end) {
                    throw error;
                }
            }
        }
    }

    private static String port(CuratorFramework client) throws Exception {
        String described = client.getZookeeperClient().getZooKeeper().toString();
        Matcher server = SERVER.matcher(described);
        if (!server.find()) {
            throw new IllegalStateException("no server in " + described);
        }
        return server.group(1);
    }
}
