package trial;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import com.netflix.appinfo.ApplicationInfoManager;
import com.netflix.appinfo.InstanceInfo;
import com.netflix.discovery.DiscoveryClient;
import com.netflix.discovery.shared.transport.decorator.RedirectingEurekaHttpClient;
import com.netflix.discovery.shared.transport.jersey3.Jersey3TransportClientFactories;
import com.sun.net.httpserver.HttpServer;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.slf4j.LoggerFactory;
import org.springframework.cloud.commons.util.InetUtils;
import org.springframework.cloud.commons.util.InetUtilsProperties;
import org.springframework.cloud.netflix.eureka.EurekaClientConfigBean;
import org.springframework.cloud.netflix.eureka.EurekaInstanceConfigBean;
import org.springframework.cloud.netflix.eureka.InstanceInfoFactory;

/**
 * Applications with a client of Netflix each. Those named {@code ring-NUMBER} call the next one, without a retry.
 * Each line of the input is a command of {@link #obey}, and is answered with {@code done}. Other lines begin with {@code failure} or {@code note}.
 */
public class Ring {
    private record Instance(String id, DiscoveryClient client, HttpServer server) {
        int port() {
            return server.getAddress().getPort();
        }

        /** The ports that are UP in its client's cache. */
        List<Integer> ports(String name) {
            return client.getInstancesByVipAddress(name, false).stream().map(InstanceInfo::getPort).toList();
        }
    }

    private static final Map<String, Instance> INSTANCES = new ConcurrentSkipListMap<>();
    /** The ports of cancelled instances answer until no client lists them. */
    private static final List<HttpServer> DRAINING = new ArrayList<>();
    private static final AtomicLong ROUNDS = new AtomicLong();
    private static int size;
    private static int ids;

    public static void main(String[] arguments) throws Exception {
        size = Integer.parseInt(arguments[0]);
        // Its resumed handshakes need no new keys, which spares the CPU.
        System.setProperty("jdk.tls.client.protocols", "TLSv1.2");
        reportRefusals();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                obey(line.split(" "));
                System.out.println("done");
            }
        } catch (Exception error) {
            System.out.println("failure: " + error);
        }
        System.exit(0);
    }

    private static void obey(String[] words) throws Exception {
        switch (words[0]) {
            case "start" -> INSTANCES.put(words[1], start(words[1], words[1] + ":" + ids++, words[2]));
            // A rolling deployment: the successor has another ID, and the caller knows it before the predecessor cancels.
            case "deploy" -> {
                Instance next = start(words[1], words[1] + ":" + ids++, words[2]);
                awaitListed(words[1], next);
                synchronized (ROUNDS) {
                    stop(INSTANCES.put(words[1], next));
                }
            }
            // The successor has the same ID, and registers while the cancellation is on its way.
            case "restart" -> {
                Instance last = INSTANCES.remove(words[1]);
                stop(last);
                INSTANCES.put(words[1], start(words[1], last.id(), words[2]));
            }
            case "status" -> setStatus(words[1], words[2], words[3], words[4]);
            case "settle" -> settle(words.length > 1 ? words[1] : "");
            case "call" -> new Thread(Ring::call).start();
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    private static Instance start(String name, String id, String urls) throws IOException {
        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.createContext("/", exchange -> {
            exchange.getResponseHeaders().set("Application", name);
            exchange.sendResponseHeaders(204, -1);
            exchange.close();
        });
        server.start();
        var network = new InetUtilsProperties();
        network.setIgnoredInterfaces(List.of(".*"));
        EurekaInstanceConfigBean own;
        try (var utilities = new InetUtils(network)) {
            own = new EurekaInstanceConfigBean(utilities);
        }
        own.setAppname(name);
        own.setVirtualHostName(name);
        own.setInstanceId(id);
        own.setHostname("127.0.0.1");
        own.setIpAddress("127.0.0.1");
        own.setNonSecurePort(server.getAddress().getPort());
        own.setLeaseRenewalIntervalInSeconds(5);
        own.setLeaseExpirationDurationInSeconds(50);
        var settings = new EurekaClientConfigBean();
        settings.setServiceUrl(Map.of("defaultZone", urls));
        settings.setRegistryFetchIntervalSeconds(2);
        settings.setEurekaServerReadTimeoutSeconds(30);
        var manager = new ApplicationInfoManager(own, new InstanceInfoFactory().create(own));
        var client = new DiscoveryClient(manager, settings, Jersey3TransportClientFactories.getInstance());
        manager.setInstanceStatus(InstanceInfo.InstanceStatus.UP);
        return new Instance(id, client, server);
    }

    private static void stop(Instance instance) {
        instance.client().shutdown();
        DRAINING.add(instance.server());
    }

    private static void setStatus(String name, String method, String status, String url) throws IOException {
        URI base = URI.create(url);
        String path = "apps/" + name.toUpperCase() + "/" + INSTANCES.get(name).id() + "/status?value=" + status;
        var connection = (HttpURLConnection) base.resolve(path).toURL().openConnection();
        connection.setRequestMethod(method);
        byte[] login = base.getUserInfo().getBytes(StandardCharsets.UTF_8);
        connection.setRequestProperty("Authorization", "Basic " + Base64.getEncoder().encodeToString(login));
        if (connection.getResponseCode() != 200) {
            throw new IOException(method + " " + path + ": " + connection.getResponseCode());
        }
    }

    /** Waits until each client lists exactly the running instances, apart from one that is out of service. */
    private static void settle(String withdrawn) throws InterruptedException {
        await(() -> INSTANCES.values().stream().allMatch(one -> INSTANCES.entrySet().stream().allMatch(other -> {
            List<Integer> expected = other.getKey().equals(withdrawn) ? List.of() : List.of(other.getValue().port());
            return one.ports(other.getKey()).equals(expected);
        })));
        long round = ROUNDS.get();
        await(() -> round == 0 || ROUNDS.get() > round + 1);
        DRAINING.forEach(server -> server.stop(0));
        DRAINING.clear();
    }

    /** Waits until each client lists the instance. A long wait names the clients that lack it, and the ages of their lists. */
    private static void awaitListed(String name, Instance instance) throws InterruptedException {
        for (int attempt = 1; ; attempt++, Thread.sleep(50)) {
            List<String> lacking = INSTANCES.values().stream()
                .filter(other -> !other.ports(name).contains(instance.port()))
                .map(other -> other.id() + " (" + other.client().getLastSuccessfulRegistryFetchTimePeriod() + " ms)")
                .toList();
            if (lacking.isEmpty()) {
                return;
            }
            if (attempt % 600 == 0) {
                System.out.println("note: these clients lack " + instance.id() + ": " + lacking);
            }
        }
    }

    private static void await(BooleanSupplier event) throws InterruptedException {
        while (!event.getAsBoolean()) {
            Thread.sleep(50);
        }
    }

    private static void call() {
        try {
            for (; ; Thread.sleep(200)) {
                synchronized (ROUNDS) {
                    for (int number = 0; number < size; number++) {
                        callNext(INSTANCES.get("ring-" + number), "ring-" + (number + 1) % size);
                    }
                    ROUNDS.incrementAndGet();
                }
            }
        } catch (Exception error) {
            System.out.println("failure: " + error);
        }
    }

    private static void callNext(Instance caller, String name) throws IOException {
        List<Integer> ports = caller.ports(name);
        if (ports.isEmpty()) {
            throw new IOException(caller.id() + " has an empty list of " + name);
        }
        int port = ports.get((int) (ROUNDS.get() % ports.size()));
        var connection = (HttpURLConnection) URI.create("http://127.0.0.1:" + port + "/").toURL().openConnection();
        if (connection.getResponseCode() != 204 || !name.equals(connection.getHeaderField("Application"))) {
            throw new IOException(caller.id() + " cannot call " + name + " at port " + port);
        }
    }

    /** The client tries its next URL after a refused login, and says so only in its log. */
    private static void reportRefusals() {
        var appender = new AppenderBase<ILoggingEvent>() {
            @Override
            protected void append(ILoggingEvent event) {
                if (event.getFormattedMessage().matches(".*status code 40[13].*")) {
                    System.out.println("failure: " + event.getFormattedMessage());
                } else if (!event.getLoggerName().endsWith("TimedSupervisorTask")) {
                    // The message of a failed request holds a whole stack trace.
                    List<String> lines = event.getFormattedMessage().lines().toList();
                    var causes = lines.stream().filter(line -> line.startsWith("Caused by"));
                    System.out.println("note: " + String.join(" ", Stream.concat(lines.stream().limit(1), causes).toList()));
                }
            }
        };
        appender.start();
        Logger root = (Logger) LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME);
        root.detachAndStopAllAppenders();
        root.setLevel(Level.WARN);
        root.addAppender(appender);
        // Only this logger names the server and the cause of a failed request.
        ((Logger) LoggerFactory.getLogger(RedirectingEurekaHttpClient.class)).setLevel(Level.INFO);
    }
}
