package trial;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.config.listener.ConfigFuzzyWatchChangeEvent;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.lock.LockService;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.FuzzyWatchChangeEvent;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.alibaba.nacos.client.lock.core.NLockFactory;
import com.alibaba.nacos.common.tls.TlsHelper;
import com.alibaba.nacos.common.utils.JacksonUtils;
import com.alibaba.nacos.common.utils.MD5Utils;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Properties;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;

/**
 * Nacos's Java client 3.x over TLS, as a user with limited rights. Arguments: SERVERS ADMINISTRATOR_PASSWORD.
 *
 * <p>It prints `restart`, and reads a line once each member was killed and started again. It ends with `done` or `failed REASON`.
 */
public class Features {
    private static final String NAMESPACE = "shop";
    private static final String GROUP = "ORDERS";
    private static final String PASSWORD = "password-of-the-application";
    /** More than the 20 names of one push. */
    private static final int MATCHES = 25;
    private static final long WAIT_SECONDS = 120;

    private final String servers;
    private final HttpClient http;
    private final Set<String> watchedConfigs = ConcurrentHashMap.newKeySet();
    private final Set<String> watchedServices = ConcurrentHashMap.newKeySet();
    private String token = "";
    private ConfigService config;
    private NamingService provider;
    private NamingService consumer;

    private Features(String servers) throws Exception {
        this.servers = servers;
        http = HttpClient.newBuilder().sslContext(TlsHelper.buildSslContext(true)).build();
    }

    public static void main(String[] arguments) {
        try {
            new Features(arguments[0]).run(arguments[1]);
            System.out.println("done");
        } catch (Throwable error) {
            error.printStackTrace(System.out);
            System.out.println("failed " + error);
        }
        System.exit(0);
    }

    private void run(String administratorPassword) throws Exception {
        createUser(administratorPassword);
        config = NacosFactory.createConfigService(properties(PASSWORD));
        provider = NacosFactory.createNamingService(properties(PASSWORD));
        consumer = NacosFactory.createNamingService(properties(PASSWORD));
        rights();
        compareAndSet();
        variants();
        fuzzyConfigs();
        fuzzyServices();
        locks();
        AtomicReference<String> workers = batch();
        try (ServerSocket database = new ServerSocket(0, 1000, InetAddress.getLoopbackAddress())) {
            AtomicReference<String> databases = persistent(database.getLocalPort());
            System.out.println("restart");
            new Scanner(System.in).nextLine();
            afterRestart(workers);
            expect("the persistent instance after the restarts", "" + database.getLocalPort(), databases.get());
            database.close();
            await("a failed health check", database.getLocalPort() + " unhealthy", databases::get);
            provider.deregisterInstance("database", GROUP, instance(database.getLocalPort(), false));
            await("the end of the persistent instance", "", databases::get);
        }
    }

    private void createUser(String administratorPassword) throws Exception {
        String login = administer("POST", "/v3/auth/user/login?username=nacos&password=" + administratorPassword);
        token = JacksonUtils.toObj(login).get("accessToken").asText();
        administer("POST", "/v3/admin/core/namespace?namespaceName=Shop&namespaceId=" + NAMESPACE);
        administer("POST", "/v3/auth/user?username=application&password=" + PASSWORD);
        administer("POST", "/v3/auth/role?role=orders&username=application");
        administer("POST", "/v3/auth/permission?role=orders&action=rw&resource=shop:ORDERS:*");
        administer("POST", "/v3/auth/permission?role=orders&action=r&resource=shop:COMMON:config/*");
        administer("POST", "/v3/auth/permission?role=orders&action=rw&resource=:*:lock/job-*");
        for (String group : List.of("COMMON", "SECRET")) {
            administer("POST", "/v1/cs/configs?tenant=shop&dataId=settings&content=kept&group=" + group);
        }
        // A member that has acknowledged a change has applied all earlier ones.
        for (String server : servers.split(",")) {
            administerAt(server, "POST", "/v1/cs/configs?dataId=started&group=COMMON&content=" + server);
        }
    }

    private void rights() throws Exception {
        expect("a readable configuration", "kept", config.getConfig("settings", "COMMON", 30_000));
        expect("a publication with the right to read", false, config.publishConfig("settings", "COMMON", "changed"));
        expect("a removal with the right to read", false, config.removeConfig("settings", "COMMON"));
        expect("the configuration after both", "kept", config.getConfig("settings", "COMMON", 30_000));
        refused("a query in another group", () -> config.getConfig("settings", "SECRET", 30_000));
        refused("a list of instances in another group", () -> consumer.getAllInstances("payments", "SECRET", false));
        ConfigService stranger = NacosFactory.createConfigService(properties("wrong"));
        refused("a query with a wrong password", () -> stranger.getConfig("settings", "COMMON", 30_000));
        stranger.shutDown();
    }

    private void compareAndSet() throws Exception {
        String md5 = MD5Utils.md5Hex("one", "UTF-8");
        expect("a publication", true, config.publishConfig("counter", GROUP, "one"));
        expect("compare-and-set", true, config.publishConfigCas("counter", GROUP, "\u4e8c", md5));
        expect("compare-and-set with an old MD5", false, config.publishConfigCas("counter", GROUP, "three", md5));
        expect("the content", "\u4e8c", config.getConfig("counter", GROUP, 30_000));
    }

    private void variants() throws Exception {
        Properties labelled = properties(PASSWORD);
        labelled.setProperty("nacos.app.conn.labels", "Vipserver-Tag=canary");
        ConfigService canary = NacosFactory.createConfigService(labelled);
        AtomicReference<String> plain = listen(config, "colour"), tagged = listen(canary, "colour");
        Callable<String> both = () -> plain.get() + " " + tagged.get();
        String path = "/v1/cs/configs?tenant=shop&group=ORDERS&dataId=colour";
        administer("POST", path + "&content=blue");
        await("the formal content", "blue blue", both);
        administer("POST", path + "&content=yellow&tag=canary");
        await("the tagged variant", "blue yellow", both);
        administer("POST", path + "&content=green");
        await("a change beside the tagged variant", "green yellow", both);
        administer("POST", path + "&content=grey", "betaIps", "127.0.0.1");
        await("the beta variant", "grey grey", both);
        administer("DELETE", path + "&beta=true");
        await("the end of the beta variant", "green yellow", both);
        administer("DELETE", path + "&tag=canary");
        await("the end of the tagged variant", "green green", both);
        administer("DELETE", path);
        await("the removal", "null null", both);
        canary.shutDown();
    }

    private void fuzzyConfigs() throws Exception {
        for (int number = 0; number < MATCHES; number++) {
            expect("a publication", true, config.publishConfig("route-" + number, GROUP, "open"));
        }
        var first = config.fuzzyWatchWithGroupKeys("route-*", GROUP, new com.alibaba.nacos.api.config.listener.AbstractFuzzyWatchEventWatcher() {
            @Override
            public void onEvent(ConfigFuzzyWatchChangeEvent event) {
                note(watchedConfigs, event.getChangedType(), event.getDataId());
            }
        });
        expect("the first matches", MATCHES, first.get(WAIT_SECONDS, TimeUnit.SECONDS).size());
        await("the events of the first matches", MATCHES, watchedConfigs::size);
        expect("a publication", true, config.publishConfig("other", GROUP, "open"));
        expect("a publication", true, config.publishConfig("route-new", GROUP, "open"));
        await("a new match", true, () -> watchedConfigs.contains("route-new"));
        expect("a removal", true, config.removeConfig("route-0", GROUP));
        await("a removed match", false, () -> watchedConfigs.contains("route-0"));
        expect("the matches", MATCHES, watchedConfigs.size());
    }

    private void fuzzyServices() throws Exception {
        String path = "/v1/ns/service?namespaceId=shop&groupName=ORDERS&serviceName=store-created";
        administer("POST", path);
        for (int number = 1; number < MATCHES; number++) {
            provider.registerInstance("store-" + number, GROUP, "127.0.0.1", 8000);
        }
        var first = consumer.fuzzyWatchWithServiceKeys("store-*", GROUP, new com.alibaba.nacos.api.naming.listener.AbstractFuzzyWatchEventWatcher() {
            @Override
            public void onEvent(FuzzyWatchChangeEvent event) {
                note(watchedServices, event.getChangeType(), event.getServiceName());
            }
        });
        expect("the first services", MATCHES, first.get(WAIT_SECONDS, TimeUnit.SECONDS).getData().size());
        await("the events of the first services", MATCHES, watchedServices::size);
        provider.registerInstance("other", GROUP, "127.0.0.1", 8000);
        provider.registerInstance("store-new", GROUP, "127.0.0.1", 8000);
        await("a new service", true, () -> watchedServices.contains("store-new"));
        administer("DELETE", path);
        await("a removed service", false, () -> watchedServices.contains("store-created"));
        expect("the watched services", MATCHES, watchedServices.size());
        expect("the list of services", MATCHES + 1, consumer.getServicesOfServer(1, 100, GROUP).getCount());
    }

    private void locks() throws Exception {
        LockService holder = NacosFactory.createLockService(properties(PASSWORD));
        LockService other = NacosFactory.createLockService(properties(PASSWORD));
        var lock = NLockFactory.getLock("job-report", 600_000L);
        expect("a free lock", true, holder.lock(lock));
        expect("a held lock", false, other.lock(lock));
        expect("a release by another client", false, other.unLock(lock));
        expect("a release by the holder", true, holder.unLock(lock));
        expect("a released lock", true, other.lock(lock));
        expect("a short lock", true, holder.lock(NLockFactory.getLock("job-short", 500L)));
        await("an expired lock", true, () -> other.lock(NLockFactory.getLock("job-short")));
        refused("a lock without the right", () -> holder.lock(NLockFactory.getLock("payroll")));
        holder.shutdown();
        other.shutdown();
    }

    private AtomicReference<String> batch() throws Exception {
        AtomicReference<String> workers = subscribe("workers");
        provider.batchRegisterInstance("workers", GROUP, instances(8001, 8002, 8003));
        await("a batch", "8001,8002,8003", workers::get);
        provider.batchDeregisterInstance("workers", GROUP, instances(8002));
        await("a smaller batch", "8001,8003", workers::get);
        return workers;
    }

    private AtomicReference<String> persistent(int port) throws Exception {
        AtomicReference<String> databases = subscribe("database");
        NamingService installer = NacosFactory.createNamingService(properties(PASSWORD));
        installer.registerInstance("database", GROUP, instance(port, false));
        installer.shutDown();
        await("a persistent instance", "" + port, databases::get);
        return databases;
    }

    /** Each client has lost its member. Its token, watches, subscriptions and batch work at the next one. */
    private void afterRestart(AtomicReference<String> workers) throws Exception {
        administer("POST", "/v1/cs/configs?tenant=shop&group=ORDERS&dataId=route-late&content=open");
        administer("DELETE", "/v1/cs/configs?tenant=shop&group=ORDERS&dataId=route-1");
        administer("POST", "/v1/ns/instance?namespaceId=shop&groupName=ORDERS&serviceName=store-late&ip=127.0.0.1&port=8000");
        await("a new match after the restarts", true, () -> watchedConfigs.contains("route-late"));
        await("a removed match after the restarts", false, () -> watchedConfigs.contains("route-1"));
        await("a new service after the restarts", true, () -> watchedServices.contains("store-late"));
        await("the provider's connection", true, this::registerMarker);
        // The client repeats its registrations in the background, and would overwrite a smaller batch with the old one.
        await("the repeated batch", true, () -> publishers("workers").stream().anyMatch(publishers("marker")::contains));
        expect("the batch after the restarts", "8001,8003", workers.get());
        provider.batchDeregisterInstance("workers", GROUP, instances(8001));
        await("a smaller batch after the restarts", "8003", workers::get);
    }

    /** False while the provider has no connection. Its `getServerStatus` cannot tell that: it is `UP` if any member answers over HTTP. */
    private boolean registerMarker() throws NacosException {
        try {
            provider.registerInstance("marker", GROUP, "127.0.0.1", 8000);
            return true;
        } catch (NacosException error) {
            expect("a registration: " + error, NacosException.CLIENT_DISCONNECT, error.getErrCode());
            return false;
        }
    }

    private List<String> publishers(String service) throws Exception {
        String path = "/v2/ns/client/service/publisher/list?namespaceId=shop&groupName=ORDERS&serviceName=" + service;
        return JacksonUtils.toObj(administer("GET", path)).findValuesAsText("clientId");
    }

    private Properties properties(String password) {
        Properties properties = new Properties();
        properties.setProperty("serverAddr", "https://" + servers.replace(",", ",https://"));
        properties.setProperty("namespace", NAMESPACE);
        properties.setProperty("username", "application");
        properties.setProperty("password", password);
        // The default of 3 seconds is too short for a busy machine.
        for (String key : List.of("configRequestTimeout", "namingRequestTimeout", "lockRequestTimeout")) {
            properties.setProperty(key, "30000");
        }
        return properties;
    }

    private String administer(String method, String path, String... headers) throws Exception {
        return administerAt(servers.split(",")[0], method, path, headers);
    }

    private String administerAt(String server, String method, String path, String... headers) throws Exception {
        var request = HttpRequest.newBuilder(URI.create("https://" + server + "/nacos" + path)).header("accessToken", token);
        if (headers.length > 0) {
            request.headers(headers);
        }
        var response = http.send(request.method(method, HttpRequest.BodyPublishers.noBody()).build(), HttpResponse.BodyHandlers.ofString());
        expect(method + " " + path + ": " + response.body(), 200, response.statusCode());
        return response.body();
    }

    private static AtomicReference<String> listen(ConfigService service, String dataId) throws NacosException {
        AtomicReference<String> last = new AtomicReference<>();
        service.addListener(dataId, GROUP, new AbstractListener() {
            @Override
            public void receiveConfigInfo(String content) {
                last.set(content);
            }
        });
        return last;
    }

    private AtomicReference<String> subscribe(String service) throws NacosException {
        AtomicReference<String> last = new AtomicReference<>();
        consumer.subscribe(service, GROUP, event -> {
            var ports = ((NamingEvent) event).getInstances().stream().map(one -> one.getPort() + (one.isHealthy() ? "" : " unhealthy"));
            last.set(ports.sorted().collect(Collectors.joining(",")));
        });
        return last;
    }

    private static void note(Set<String> names, String change, String name) {
        if (change.startsWith("DELETE_")) {
            names.remove(name);
        } else {
            names.add(name);
        }
    }

    private static Instance instance(int port, boolean ephemeral) {
        Instance instance = new Instance();
        instance.setIp("127.0.0.1");
        instance.setPort(port);
        instance.setEphemeral(ephemeral);
        return instance;
    }

    private static List<Instance> instances(int... ports) {
        List<Instance> instances = new ArrayList<>();
        for (int port : ports) {
            instances.add(instance(port, true));
        }
        return instances;
    }

    private static void expect(String what, Object wanted, Object found) {
        if (!Objects.equals(wanted, found)) {
            throw new AssertionError(what + ": expected " + wanted + ", found " + found);
        }
    }

    private static void await(String what, Object wanted, Callable<?> read) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(WAIT_SECONDS);
        Object found;
        while (!Objects.equals(wanted, found = read.call()) && System.nanoTime() < deadline) {
            Thread.sleep(50);
        }
        expect(what, wanted, found);
        System.out.println("saw " + what);
    }

    private static void refused(String what, Callable<?> call) throws Exception {
        try {
            throw new AssertionError(what + " is not refused: " + call.call());
        } catch (NacosException error) {
            expect(what + ": " + error, NacosException.NO_RIGHT, error.getErrCode());
        }
    }
}
