package trial;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;

/** Locks with ShedLock. */
public class WithShedLock extends SpringData {
    private static final long RETRY_MILLISECONDS = 20;

    private final Map<String, SimpleLock> locks = new HashMap<>();

    WithShedLock(String[] arguments) {
        super(arguments);
    }

    /** ShedLock never waits for a lock, so this method polls. */
    @Override
    boolean acquire(String name, Duration lease, Duration wait) throws InterruptedException {
        // Without `safeUpdate`, a holder whose lease has ended deletes the next holder's lock. Only short leases end here.
        var provider = new RedisLockProvider.Builder(factory).safeUpdate(lease.compareTo(TIMEOUT) < 0).build();
        for (long tries = wait.toMillis() / RETRY_MILLISECONDS; ; tries--) {
            boolean acquired = keep(name, provider.lock(new LockConfiguration(Instant.now(), name, lease, Duration.ZERO)));
            if (acquired || tries == 0) {
                return acquired;
            }
            Thread.sleep(RETRY_MILLISECONDS);
        }
    }

    @Override
    boolean extend(String name, Duration lease) {
        return keep(name, locks.get(name).extend(lease, Duration.ZERO));
    }

    @Override
    void release(String name) {
        locks.remove(name).unlock();
    }

    private boolean keep(String name, Optional<SimpleLock> lock) {
        lock.ifPresent(held -> locks.put(name, held));
        return lock.isPresent();
    }

    public static void main(String[] arguments) {
        new WithShedLock(arguments).serve();
    }
}
