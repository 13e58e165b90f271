package trial;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.Function;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Redisson's further locks, its semaphores, its latch, its rate limiter and its watchdog, with one client at each of two addresses. */
public class RedissonObjects {
    /** Longer than the test may take. A waiter goes on only if it hears of the release. */
    private static final long LONG_SECONDS = 600;

    /** The waiters, readers or permits of one object. Redisson's asynchronous calls take a number in place of a thread. */
    private static final int CROWD = Integer.getInteger("crowd", 1000);

    private static final ExecutorService OTHER_THREAD = Executors.newSingleThreadExecutor();

    private static RedissonClient first;
    private static RedissonClient second;

    public static void main(String[] arguments) {
        try {
            first = connect(arguments[0]);
            second = connect(arguments[1]);
            handOver("plain lock", client -> client.getLock("plain"));
            handOver("fair lock", client -> client.getFairLock("fair"));
            handOver("spin lock", client -> client.getSpinLock("spin"));
            handOver("write lock", client -> client.getReadWriteLock("write").writeLock());
            handOver("fenced lock", client -> client.getFencedLock("fenced"));
            readers();
            tokens();
            semaphore();
            latch();
            rateLimiter();
            watchdog();
            manyWaiters();
            manyReaders();
            manyPermits();
            System.exit(0);
        } catch (Exception | AssertionError error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static RedissonClient connect(String address) {
        Config config = new Config().setNettyThreads(2).setLockWatchdogTimeout(6000);
        config.useSingleServer().setAddress("redis://" + address).setTimeout(60_000);
        // Each waiter of a fair lock has a channel. By default, a client subscribes to at most 250.
        config.useSingleServer().setSubscriptionsPerConnection(CROWD).setSubscriptionTimeout(60_000);
        return Redisson.create(config);
    }

    private static void check(boolean holds, String claim) {
        if (!holds) {
            throw new AssertionError("expected: " + claim);
        }
    }

    /** Runs `waiter` in the other thread, and gives it a head start. */
    private static Future<Boolean> waitFor(Callable<Boolean> waiter) throws Exception {
        Future<Boolean> outcome = OTHER_THREAD.submit(waiter);
        // The outcome is the same in either order. The pause only makes it likely that the waiter has subscribed.
        Thread.sleep(200);
        return outcome;
    }

    private static void handOver(String kind, Function<RedissonClient, RLock> get) throws Exception {
        RLock held = get.apply(first);
        RLock wanted = get.apply(second);
        check(held.tryLock(0, LONG_SECONDS, SECONDS), "a free " + kind + " is granted");
        check(held.tryLock(0, LONG_SECONDS, SECONDS) && held.getHoldCount() == 2, "a " + kind + " is reentrant");
        Future<Boolean> waiter = waitFor(() -> wanted.tryLock(LONG_SECONDS, LONG_SECONDS, SECONDS));
        held.unlock();
        check(wanted.isLocked() && !waiter.isDone(), "a " + kind + " has one holder");
        held.unlock();
        check(waiter.get(), "the waiter gets the " + kind);
        OTHER_THREAD.submit(wanted::unlock).get();
        check(!held.isLocked(), "a released " + kind + " is free");
    }

    private static void readers() throws Exception {
        var one = first.getReadWriteLock("read");
        var other = second.getReadWriteLock("read");
        check(one.readLock().tryLock(0, LONG_SECONDS, SECONDS), "a free read lock is granted");
        check(other.readLock().tryLock(0, LONG_SECONDS, SECONDS), "two readers share a lock");
        Future<Boolean> writer = waitFor(() -> other.writeLock().tryLock(LONG_SECONDS, LONG_SECONDS, SECONDS));
        other.readLock().unlock();
        check(!other.writeLock().isLocked() && !writer.isDone(), "a reader keeps a writer out");
        one.readLock().unlock();
        check(writer.get(), "the writer follows the last reader");
        check(!one.readLock().tryLock(0, LONG_SECONDS, SECONDS), "a writer keeps a reader out");
    }

    private static void tokens() {
        long earlier = first.getFencedLock("tokens").lockAndGetToken(LONG_SECONDS, SECONDS);
        first.getFencedLock("tokens").unlock();
        long later = second.getFencedLock("tokens").lockAndGetToken(LONG_SECONDS, SECONDS);
        check(later > earlier, "the token " + later + " is higher than " + earlier);
    }

    private static void semaphore() throws Exception {
        var one = first.getSemaphore("semaphore");
        var other = second.getSemaphore("semaphore");
        check(one.trySetPermits(2) && !other.trySetPermits(5), "permits are set once");
        check(one.tryAcquire() && other.tryAcquire() && !one.tryAcquire(), "a semaphore has two permits");
        Future<Boolean> waiter = waitFor(() -> other.tryAcquire(Duration.ofSeconds(LONG_SECONDS)));
        one.release();
        check(waiter.get() && one.availablePermits() == 0, "the waiter gets the released permit");
    }

    private static void latch() throws Exception {
        var latch = first.getCountDownLatch("latch");
        check(latch.trySetCount(2), "a new latch takes its count");
        Future<Boolean> waiter = waitFor(() -> second.getCountDownLatch("latch").await(LONG_SECONDS, SECONDS));
        latch.countDown();
        check(latch.getCount() == 1 && !waiter.isDone(), "a latch is closed until its count is 0");
        latch.countDown();
        check(waiter.get(), "the latch opens");
    }

    private static void rateLimiter() {
        var one = first.getRateLimiter("rate");
        var other = second.getRateLimiter("rate");
        check(one.trySetRate(RateType.OVERALL, 3, Duration.ofDays(1)), "a new rate limiter takes its rate");
        check(one.tryAcquire(2) && other.availablePermits() == 1, "both clients share the rate");
        check(other.tryAcquire() && !one.tryAcquire(), "the rate limiter has three permits");
        other.setRate(RateType.OVERALL, 3, Duration.ofMillis(100));
        other.acquire(3);
        check(one.tryAcquire(3, Duration.ofSeconds(LONG_SECONDS)), "permits return after the interval");
        check(one.delete() && !other.isExists(), "the rate limiter is deleted");
    }

    private static RedissonClient clientOf(int thread) {
        return thread % 2 == 0 ? first : second;
    }

    private static void manyWaiters() throws Exception {
        RLock held = first.getFairLock("crowd");
        var queue = first.getList("redisson_lock_queue:{crowd}");
        held.lockAsync(LONG_SECONDS, SECONDS, CROWD).get();
        List<Future<Void>> turns = new ArrayList<>();
        for (int thread = 0; thread < CROWD; thread++) {
            Future<Void> turn = clientOf(thread).getFairLock("crowd").lockAsync(LONG_SECONDS, SECONDS, thread);
            turns.add(turn);
            while (queue.size() <= thread) {
                if (turn.isDone()) {
                    turn.get();
                    check(false, "waiter " + thread + " waits");
                }
            }
        }
        held.unlockAsync(CROWD).get();
        for (int thread = 0; thread < CROWD; thread++) {
            turns.get(thread).get();
            check(queue.size() == CROWD - 1 - thread, "waiter " + thread + " gets the fair lock in its turn");
            clientOf(thread).getFairLock("crowd").unlockAsync(thread).get();
        }
    }

    private static void manyReaders() throws Exception {
        RLock writer = first.getReadWriteLock("crowd-read").writeLock();
        for (int thread = 0; thread < CROWD; thread++) {
            clientOf(thread).getReadWriteLock("crowd-read").readLock().lockAsync(LONG_SECONDS, SECONDS, thread).get();
        }
        for (int thread = 0; thread < CROWD; thread++) {
            check(!writer.tryLock(0, LONG_SECONDS, SECONDS), "reader " + thread + " keeps a writer out");
            clientOf(thread).getReadWriteLock("crowd-read").readLock().unlockAsync(thread).get();
        }
        check(writer.tryLock(0, LONG_SECONDS, SECONDS), "the writer follows the last of many readers");
    }

    private static void manyPermits() throws Exception {
        var one = first.getPermitExpirableSemaphore("crowd-permits");
        var other = second.getPermitExpirableSemaphore("crowd-permits");
        one.trySetPermits(CROWD);
        List<String> permits = new ArrayList<>();
        while (permits.size() < CROWD) {
            permits.add(one.acquire(LONG_SECONDS, SECONDS));
        }
        check(other.tryAcquire() == null && other.acquiredPermits() == CROWD, "all permits are taken");
        other.release(permits);
        check(one.acquire(CROWD, 1, SECONDS).size() == CROWD, "one call takes all permits");
        while (other.availablePermits() < CROWD) {
            Thread.sleep(50);
        }
    }

    /** A lock without a lease is renewed: its time to live grows. */
    private static void watchdog() throws Exception {
        RLock[] locks = {first.getLock("renewed"), first.getReadWriteLock("renewed-read").readLock()};
        for (RLock lock : locks) {
            lock.lock();
        }
        for (RLock lock : locks) {
            long before;
            long left = lock.remainTimeToLive();
            do {
                Thread.sleep(50);
                before = left;
                left = lock.remainTimeToLive();
                check(left > 0, "the watchdog keeps " + lock.getName());
            } while (left <= before + 500);
            lock.unlock();
        }
    }
}
