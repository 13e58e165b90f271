import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Future;
import org.apache.curator.RetryPolicy;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.atomic.AtomicValue;
import org.apache.curator.framework.recipes.atomic.CachedAtomicLong;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicInteger;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicValue;
import org.apache.curator.framework.recipes.atomic.PromotedToLock;
import org.apache.curator.framework.recipes.shared.SharedCount;
import org.apache.curator.framework.recipes.shared.SharedValue;
import org.apache.curator.framework.recipes.shared.VersionedValue;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Numbers, values and transactions. */
final class Values extends Room {
    Values(CuratorFramework one, CuratorFramework other) {
        super(one, other);
    }

    @Override
    void visit() throws Exception {
        counters();
        values();
        shared();
        transactions();
    }

    private void counters() throws Exception {
        List<Future<Boolean>> adding = new ArrayList<>();
        for (CuratorFramework client : List.of(one, other)) {
            adding.add(beside(() -> {
                DistributedAtomicLong counter =
                    new DistributedAtomicLong(client, "/counters/atomic", new ExponentialBackoffRetry(5, 20));
                for (int added = 0; added < 25;) {
                    AtomicValue<Long> value = counter.increment();
                    added += value.succeeded() ? 1 : 0;
                }
                return true;
            }));
        }
        for (Future<Boolean> done : adding) {
            ensure(result(done), "increments");
        }
        catchUp(one);
        long sum = new DistributedAtomicLong(one, "/counters/atomic", new ExponentialBackoffRetry(5, 20)).get().postValue();
        ensure(sum == 50, "no increment is lost: " + sum);

        try (SharedCount count = new SharedCount(one, "/counters/shared", 0);
                SharedCount seen = new SharedCount(other, "/counters/shared", 0)) {
            count.start();
            seen.start();
            ensure(count.trySetCount(count.getVersionedValue(), 7), "a count that nobody else set");
            eventually(() -> seen.getCount() == 7, "a count that was set elsewhere");
        }
    }

    private void transactions() throws Exception {
        one.create().forPath("/transaction");
        one.transaction().forOperations(
            one.transactionOp().check().withVersion(0).forPath("/transaction"),
            one.transactionOp().create().forPath("/transaction/child", bytes("1")),
            one.transactionOp().setData().forPath("/transaction", bytes("2")));
        catchUp(other);
        ensure(text(other.getData().forPath("/transaction")).equals("2"), "what a transaction wrote");
        try {
            one.transaction().forOperations(
                one.transactionOp().delete().forPath("/transaction/child"),
                one.transactionOp().check().withVersion(0).forPath("/transaction"));
            throw new IllegalStateException("a check that fails did not");
        } catch (org.apache.zookeeper.KeeperException.BadVersionException expected) {
            ensure(one.checkExists().forPath("/transaction/child") != null, "nothing of a transaction that failed");
        }
        one.delete().deletingChildrenIfNeeded().forPath("/transaction");
    }

    private void values() throws Exception {
        RetryPolicy patient = new ExponentialBackoffRetry(5, 20);
        DistributedAtomicValue value = new DistributedAtomicValue(one, "/counters/value", patient);
        ensure(value.initialize(bytes("a")) && !value.initialize(bytes("b")), "a value that is set once");
        ensure(value.compareAndSet(bytes("a"), bytes("c")).succeeded(), "what is as it was is replaced");
        ensure(!value.compareAndSet(bytes("a"), bytes("d")).succeeded(), "what is not as it was stays");
        PromotedToLock promoted = PromotedToLock.builder().lockPath("/counters/lock").retryPolicy(patient).build();
        DistributedAtomicInteger tried = new DistributedAtomicInteger(other, "/counters/integer", patient, promoted);
        ensure(tried.add(5).succeeded() && tried.subtract(2).postValue() == 3, "sums and differences");
        DistributedAtomicLong numbers = new DistributedAtomicLong(one, "/counters/numbers", patient);
        CachedAtomicLong cached = new CachedAtomicLong(numbers, 10);
        for (long number = 1; number <= 25; number++) {
            ensure(cached.next().postValue() == number, "numbers in their order");
        }
        ensure(numbers.get().postValue() == 30, "numbers are taken by tens");
    }

    private void shared() throws Exception {
        try (SharedValue value = new SharedValue(one, "/counters/text", bytes("first"));
                SharedValue seen = new SharedValue(other, "/counters/text", bytes("first"))) {
            value.start();
            seen.start();
            VersionedValue<byte[]> before = value.getVersionedValue();
            ensure(value.trySetValue(before, bytes("second")), "a value that nobody else set");
            ensure(!value.trySetValue(before, bytes("third")), "a value that was set meanwhile");
            eventually(() -> text(seen.getValue()).equals("second"), "a value that was set elsewhere");
        }
    }
}
