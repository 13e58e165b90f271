package trial;

import java.time.Duration;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Locks with Spring Integration's registry. Waiters subscribe to releases. */
public class WithSpring extends SpringData {
    private final RedisLockRegistry registry;

    WithSpring(String[] arguments) {
        super(arguments);
        registry = new RedisLockRegistry(factory, "locks");
        registry.setRedisLockType(RedisLockRegistry.RedisLockType.PUB_SUB_LOCK);
    }

    @Override
    boolean acquire(String name, Duration lease, Duration wait) throws InterruptedException {
        return registry.obtain(name).tryLock(wait, lease);
    }

    @Override
    boolean extend(String name, Duration lease) {
        registry.renewLock(name, lease);
        return true;
    }

    @Override
    void release(String name) {
        registry.obtain(name).unlock();
    }

    public static void main(String[] arguments) {
        new WithSpring(arguments).serve();
    }
}
