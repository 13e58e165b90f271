package trial;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingService;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.logging.LogManager;

/** Many instances on few of Nacos's Java clients, behind the lines that clients/nacos_move/large/fleet.rs of the long runs describes. */
public class Fleet {
    private static final int PAUSE_MILLISECONDS = 200;

    /** Each client has its own thread, so a server that is down delays only its own clients. */
    private final ExecutorService thread = Executors.newSingleThreadExecutor();
    private final Properties settings = new Properties();
    private NamingService naming;

    private Fleet(String servers, String namespace, String password) {
        settings.putAll(Map.of("serverAddr", servers, "namespace", namespace, "username", "nacos", "password", password));
        settings.put("namingClientBeatThreadCount", "4");
    }

    public static void main(String[] arguments) {
        LogManager.getLogManager().reset();
        Map<String, Fleet> clients = new HashMap<>();
        Scanner input = new Scanner(System.in);
        String password = input.nextLine();
        while (input.hasNextLine()) {
            String[] words = input.nextLine().split(" ");
            Fleet client = clients.computeIfAbsent(words[3] + " " + words[4], key -> new Fleet(words[4], words[3], password));
            client.thread.submit(() -> {
                while (!client.attempt(words[0].equals("start"), Integer.parseInt(words[1]), words[2])) {
                    Thread.sleep(PAUSE_MILLISECONDS);
                }
                return null;
            });
        }
        Runtime.getRuntime().halt(0);
    }

    private boolean attempt(boolean isStart, int port, String service) {
        try {
            if (naming == null) {
                naming = NacosFactory.createNamingService(settings);
            }
            if (isStart) {
                naming.registerInstance(service, "127.0.0.1", port);
            } else {
                naming.deregisterInstance(service, "127.0.0.1", port);
            }
            System.out.println((isStart ? "started " : "stopped ") + port + " " + System.currentTimeMillis());
            return true;
        } catch (NacosException | RuntimeException error) {
            System.out.println("failed " + port + " " + (error + " " + error.getCause()).replace('\n', ' '));
            return false;
        }
    }
}
