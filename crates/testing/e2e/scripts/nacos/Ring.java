package trial;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.alibaba.nacos.client.config.utils.SnapShotSwitch;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogManager;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Applications with Nacos's Java client, 1.4 or newer, behind the lines that clients/nacos_move/ring.rs of the long runs describes. */
public class Ring {
    private static final String[] CONFIGURATIONS = {"ring.yml", "\u8ba2\u5355.yml"};
    private static final Pattern REFUSAL = Pattern.compile("(?i)(code|status)\\W{0,3}403\\b|login failed|no right|unknown user|user not found");
    private static final int PAUSE_MILLISECONDS = 250;

    private interface Step {
        void run() throws Exception;
    }

    private final String id;
    private final String service;
    private final String next;
    private final ServerSocket port = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
    private ConfigService config;
    private NamingService naming;

    private Ring(String id, String service, String next) throws IOException {
        this.id = id;
        this.service = service;
        this.next = next;
    }

    public static void main(String[] arguments) throws Exception {
        reportRefusalsInTheLog();
        // All clients of a JVM would share one folder of snapshots, so one could read what another has received.
        SnapShotSwitch.setIsSnapShot(false);
        Map<String, Ring> deployments = new HashMap<>();
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            if (words[0].equals("start")) {
                Ring deployment = new Ring(words[1], words[2], words[3]);
                deployments.put(words[1], deployment);
                deployment.inThread(() -> deployment.run(words[4], words[5]));
            } else {
                deployments.remove(words[1]).port.close();
            }
        }
        Runtime.getRuntime().halt(0);
    }

    /** The client throws no exception if its login, a beat or a listener is refused. It only logs that. */
    private static void reportRefusalsInTheLog() {
        LogManager.getLogManager().reset();
        Logger root = Logger.getLogger("");
        root.setLevel(Level.WARNING);
        root.addHandler(new Handler() {
            @Override
            public void publish(LogRecord entry) {
                String text = entry.getMessage();
                for (Throwable cause = entry.getThrown(); cause != null; cause = cause.getCause()) {
                    text += ": " + cause;
                }
                if (text != null && REFUSAL.matcher(text).find()) {
                    System.out.println("refused - " + text.replace('\n', ' '));
                }
            }

            @Override
            public void flush() {}

            @Override
            public void close() {}
        });
    }

    private void run(String servers, String password) throws Exception {
        Properties settings = new Properties();
        settings.putAll(Map.of("serverAddr", servers, "username", "nacos", "password", password, "namingCacheRegistryDir", id));
        inThread(this::answer);
        config = NacosFactory.createConfigService(settings);
        naming = NacosFactory.createNamingService(settings);
        for (int place = 0; place < CONFIGURATIONS.length; place++) {
            String prefix = place + " ";
            config.addListener(CONFIGURATIONS[place], "DEFAULT_GROUP", new AbstractListener() {
                @Override
                public void receiveConfigInfo(String content) {
                    report("config", prefix + content);
                }
            });
        }
        untilAccepted(() -> naming.registerInstance(service, "127.0.0.1", port.getLocalPort()));
        untilAccepted(() -> naming.subscribe(next, event -> report("list", healthyPorts(((NamingEvent) event).getInstances()))));
        report("started", "" + port.getLocalPort());
        while (!port.isClosed()) {
            call();
            Thread.sleep(PAUSE_MILLISECONDS);
        }
        untilAccepted(() -> naming.deregisterInstance(service, "127.0.0.1", port.getLocalPort()));
        naming.shutDown();
        config.shutDown();
        report("stopped", "");
    }

    /** Registrations fail during an election. A refused login is reported by the log, or here. */
    private void untilAccepted(Step step) throws Exception {
        while (true) {
            try {
                step.run();
                return;
            } catch (NacosException error) {
                if (REFUSAL.matcher(error + " " + error.getCause()).find()) {
                    report("refused", error.toString());
                    return;
                }
                Thread.sleep(PAUSE_MILLISECONDS);
            }
        }
    }

    private void answer() {
        while (!port.isClosed()) {
            try (Socket caller = port.accept()) {
                caller.getOutputStream().write(service.getBytes());
            } catch (IOException error) {
                // The port is closed, or the caller reports the failure.
            }
        }
    }

    /** Tries each listed instance, as a load balancer does: a stopped one stays listed for a moment. */
    private void call() throws NacosException {
        List<Instance> listed = naming.selectInstances(next, true);
        for (Instance instance : listed) {
            try (Socket callee = new Socket(instance.getIp(), instance.getPort())) {
                if (new String(callee.getInputStream().readAllBytes()).equals(next)) {
                    report("called", "");
                    return;
                }
            } catch (IOException error) {
                // The next instance may answer.
            }
        }
        // The list may have changed during the calls, and its old instance stopped.
        if (listed.isEmpty() || healthyPorts(listed).equals(healthyPorts(naming.selectInstances(next, true)))) {
            report("unanswered", healthyPorts(listed));
        }
    }

    private static String healthyPorts(List<Instance> instances) {
        return instances.stream().filter(Instance::isHealthy).map(instance -> "" + instance.getPort()).sorted().collect(Collectors.joining(","));
    }

    private void inThread(Step step) {
        new Thread(() -> {
            try {
                step.run();
            } catch (Throwable error) {
                report("crashed", error + " " + error.getCause());
            }
        }).start();
    }

    private void report(String event, String details) {
        System.out.println(event + " " + id + " " + details.replace('\n', ' '));
    }
}
