package trial;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/** Writes and locks with Redisson. */
public class WithRedisson extends Lines {
    private final RedissonClient client;
    /** The owner of each lock. Each request has a new one, so a release that timed out cannot end a later grant. */
    private final Map<String, Long> owners = new HashMap<>();
    private long requests;

    WithRedisson(String[] arguments) {
        super(arguments);
        Config config = new Config().setCodec(StringCodec.INSTANCE).setPassword(PASSWORD).setNettyThreads(2);
        // A command whose connection closes waits for this whole time, so the default of 3 seconds stays.
        if (set.isEmpty()) {
            config.useSingleServer().setAddress("redis://" + addresses.get(0));
        } else {
            var sentinels = config.useSentinelServers().setMasterName(set);
            addresses.forEach(address -> sentinels.addSentinelAddress("redis://" + address));
        }
        client = Redisson.create(config);
    }

    @Override
    void write(String number) {
        client.getSet("written").add(number);
    }

    @Override
    boolean acquire(String name, Duration lease, Duration wait) throws Exception {
        owners.put(name, ++requests);
        return client.getLock(name).tryLockAsync(wait.toMillis(), lease.toMillis(), MILLISECONDS, requests).get();
    }

    /** A holder that enters its lock again begins a new lease. */
    @Override
    boolean extend(String name, Duration lease) throws Exception {
        var lock = client.getLock(name);
        if (!lock.tryLockAsync(0, lease.toMillis(), MILLISECONDS, owners.get(name)).get()) {
            return false;
        }
        lock.unlockAsync(owners.get(name)).get();
        return lock.isHeldByThread(owners.get(name));
    }

    /** Redisson repeats a command after a broken connection, so the owner may have entered more than once. */
    @Override
    void release(String name) throws Exception {
        var lock = client.getLock(name);
        do {
            lock.unlockAsync(owners.get(name)).get();
        } while (lock.isHeldByThread(owners.get(name)));
    }

    public static void main(String[] arguments) {
        new WithRedisson(arguments).serve();
    }
}
