import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.barriers.DistributedBarrier;
import org.apache.curator.framework.recipes.barriers.DistributedDoubleBarrier;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessMultiLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.framework.recipes.locks.Revoker;

/** Locks of every kind, leaders and barriers. */
final class Locks extends Room {
    Locks(CuratorFramework one, CuratorFramework other) {
        super(one, other);
    }

    @Override
    void visit() throws Exception {
        locks();
        revoked();
        leaders();
        barriers();
    }

    private void locks() throws Exception {
        InterProcessMutex held = new InterProcessMutex(one, "/locks/mutex");
        InterProcessMutex wanted = new InterProcessMutex(other, "/locks/mutex");
        held.acquire();
        held.acquire();
        ensure(!wanted.acquire(200, TimeUnit.MILLISECONDS), "nobody else gets a mutex that is held");
        held.release();
        ensure(held.isAcquiredInThisProcess(), "a mutex taken twice is given back twice");
        Future<Boolean> waiting = beside(() -> wanted.acquire(PATIENCE_SECONDS, TimeUnit.SECONDS));
        held.release();
        ensure(result(waiting), "who waits gets the mutex");

        InterProcessSemaphoreMutex flat = new InterProcessSemaphoreMutex(one, "/locks/flat");
        flat.acquire();
        ensure(!new InterProcessSemaphoreMutex(other, "/locks/flat").acquire(200, TimeUnit.MILLISECONDS), "a flat mutex");
        flat.release();

        InterProcessReadWriteLock readers = new InterProcessReadWriteLock(one, "/locks/shared");
        InterProcessReadWriteLock writers = new InterProcessReadWriteLock(other, "/locks/shared");
        readers.readLock().acquire();
        ensure(writers.readLock().acquire(PATIENCE_SECONDS, TimeUnit.SECONDS), "readers share");
        writers.readLock().release();
        ensure(!writers.writeLock().acquire(200, TimeUnit.MILLISECONDS), "a writer waits for readers");
        readers.readLock().release();
        ensure(writers.writeLock().acquire(PATIENCE_SECONDS, TimeUnit.SECONDS), "a writer comes when readers have gone");
        writers.writeLock().release();

        InterProcessSemaphoreV2 places = new InterProcessSemaphoreV2(one, "/locks/places", 2);
        Lease first = places.acquire();
        Lease second = new InterProcessSemaphoreV2(other, "/locks/places", 2).acquire(PATIENCE_SECONDS, TimeUnit.SECONDS);
        ensure(second != null, "two leases of two");
        ensure(places.acquire(200, TimeUnit.MILLISECONDS) == null, "no third lease of two");
        places.returnLease(first);
        ensure(places.acquire(PATIENCE_SECONDS, TimeUnit.SECONDS) != null, "a lease that was given back");
        places.returnLease(second);

        InterProcessMultiLock many = new InterProcessMultiLock(one, List.of("/locks/a", "/locks/b"));
        many.acquire();
        ensure(!new InterProcessMutex(other, "/locks/b").acquire(200, TimeUnit.MILLISECONDS), "each lock of many is held");
        many.release();
    }

    private void leaders() throws Exception {
        LeaderLatch first = new LeaderLatch(one, "/leaders/latch", "first");
        LeaderLatch second = new LeaderLatch(other, "/leaders/latch", "second");
        first.start();
        ensure(first.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "a leader");
        second.start();
        ensure(!second.await(200, TimeUnit.MILLISECONDS) && second.getLeader().getId().equals("first"), "one leader only");
        first.close();
        ensure(second.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "the next leader");
        second.close();

        List<String> order = Collections.synchronizedList(new ArrayList<>());
        CountDownLatch turns = new CountDownLatch(4);
        List<LeaderSelector> selectors = new ArrayList<>();
        for (CuratorFramework client : List.of(one, other)) {
            LeaderSelector selector = new LeaderSelector(client, "/leaders/selector", new LeaderSelectorListenerAdapter() {
                @Override
                public void takeLeadership(CuratorFramework leader) {
                    order.add("in");
                    order.add("out");
                    turns.countDown();
                }
            });
            selector.autoRequeue();
            selector.start();
            selectors.add(selector);
        }
        ensure(turns.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "four turns of leading");
        selectors.forEach(LeaderSelector::close);
        for (int at = 0; at + 1 < order.size(); at += 2) {
            ensure(order.get(at).equals("in") && order.get(at + 1).equals("out"), "never two leaders: " + order);
        }
    }

    private void barriers() throws Exception {
        DistributedBarrier barrier = new DistributedBarrier(one, "/barriers/plain");
        barrier.setBarrier();
        Future<Boolean> waiting = beside(() ->
            new DistributedBarrier(other, "/barriers/plain").waitOnBarrier(PATIENCE_SECONDS, TimeUnit.SECONDS));
        ensure(!barrier.waitOnBarrier(200, TimeUnit.MILLISECONDS), "a barrier that stands");
        barrier.removeBarrier();
        ensure(result(waiting), "a barrier that fell");

        Callable<Boolean> there = () -> through(new DistributedDoubleBarrier(other, "/barriers/double", 2));
        Future<Boolean> beside = beside(there);
        ensure(through(new DistributedDoubleBarrier(one, "/barriers/double", 2)) && result(beside), "both in and both out");
    }

    private static boolean through(DistributedDoubleBarrier barrier) throws Exception {
        return barrier.enter(PATIENCE_SECONDS, TimeUnit.SECONDS) && barrier.leave(PATIENCE_SECONDS, TimeUnit.SECONDS);
    }

    private void revoked() throws Exception {
        InterProcessMutex held = new InterProcessMutex(one, "/locks/revocable");
        CountDownLatch asked = new CountDownLatch(1);
        held.makeRevocable(lock -> asked.countDown());
        held.acquire();
        Revoker.attemptRevoke(other, held.getParticipantNodes().iterator().next());
        ensure(asked.await(PATIENCE_SECONDS, TimeUnit.SECONDS), "who holds a lock is asked to give it back");
        held.release();
    }
}
