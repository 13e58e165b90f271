package trial;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/** Writes and locks with Redisson. */
public class WithRedisson extends Lines {
    private final RedissonClient client;

    WithRedisson(String[] arguments) {
        super(arguments);
        Config config = new Config().setCodec(StringCodec.INSTANCE).setPassword(PASSWORD).setNettyThreads(2);
        int timeout = (int) TIMEOUT.toMillis();
        if (set.isEmpty()) {
            config.useSingleServer().setAddress("redis://" + addresses.get(0)).setTimeout(timeout);
        } else {
            var sentinels = config.useSentinelServers().setMasterName(set).setTimeout(timeout);
            addresses.forEach(address -> sentinels.addSentinelAddress("redis://" + address));
        }
        client = Redisson.create(config);
    }

    @Override
    void write(String number) {
        client.getSet("written").add(number);
    }

    @Override
    boolean acquire(String name, Duration lease, Duration wait) throws InterruptedException {
        return client.getLock(name).tryLock(wait.toMillis(), lease.toMillis(), MILLISECONDS);
    }

    /** A holder that enters its lock again begins a new lease. */
    @Override
    boolean extend(String name, Duration lease) throws InterruptedException {
        var lock = client.getLock(name);
        if (!lock.tryLock(0, lease.toMillis(), MILLISECONDS)) {
            return false;
        }
        lock.unlock();
        return lock.isHeldByCurrentThread();
    }

    /** Redisson repeats a command after a broken connection, so the thread may have entered more than once. */
    @Override
    void release(String name) {
        var lock = client.getLock(name);
        do {
            lock.unlock();
        } while (lock.isHeldByCurrentThread());
    }

    public static void main(String[] arguments) {
        new WithRedisson(arguments).serve();
    }
}
