import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.stream.Collectors;

/** An application with jetcd. Its arguments are the endpoints and its name, and each line of its input is a request. */
public class JetcdClient {
    static final long TTL_SECONDS = 20;
    static final List<KeyValue> events = new CopyOnWriteArrayList<>();
    static final AtomicInteger renewals = new AtomicInteger();
    static Client client;

    public static void main(String[] arguments) {
        client = Client.builder().endpoints(arguments[0].split(",")).build();
        try (var input = new Scanner(System.in)) {
            while (input.hasNextLine()) {
                String[] words = input.nextLine().split(" ");
                Object reply = switch (words[0]) {
                    case "create" -> create(Integer.parseInt(words[1]), Integer.parseInt(words[2]));
                    case "values" -> join(range("keys/"), KeyValue::getValue);
                    case "watch" -> watch();
                    case "events" -> join(events, KeyValue::getValue);
                    case "lead" -> lead(arguments[1]);
                    case "renewals" -> renewals;
                    case "leader" -> client.getElectionClient().leader(bytes("election")).get().getKv().getValue();
                    case "locks" -> join(range("lock/"), KeyValue::getKey);
                    default -> throw new IllegalArgumentException("unknown request: " + words[0]);
                };
                System.out.println("=> " + reply);
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    /** Creates the missing keys of this range, and returns their number. */
    static int create(int first, int end) throws Exception {
        int created = 0;
        for (int number = first; number < end; number++) {
            var key = bytes("keys/%04d".formatted(number));
            var isMissing = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.version(0));
            var put = Op.put(key, bytes("value" + number), PutOption.DEFAULT);
            created += client.getKVClient().txn().If(isMissing).Then(put).commit().get().isSucceeded() ? 1 : 0;
        }
        return created;
    }

    /** Collects all later events, and returns their first revision. */
    static long watch() throws Exception {
        long revision = client.getKVClient().get(bytes("keys/")).get().getHeader().getRevision() + 1;
        var option = WatchOption.builder().isPrefix(true).withRevision(revision).build();
        client.getWatchClient().watch(bytes("keys/"), option, response -> response.getEvents().forEach(event -> events.add(event.getKeyValue())));
        return revision;
    }

    /** Waits for the lock and the election, and returns the lock's key. */
    static ByteSequence lead(String name) throws Exception {
        long lease = client.getLeaseClient().grant(TTL_SECONDS).get().getID();
        client.getLeaseClient().keepAlive(lease, Observers.observer(response -> renewals.incrementAndGet()));
        var key = client.getLockClient().lock(bytes("lock"), lease).get().getKey();
        client.getElectionClient().campaign(bytes("election"), lease, bytes(name)).get();
        return key;
    }

    static List<KeyValue> range(String prefix) throws Exception {
        return client.getKVClient().get(bytes(prefix), GetOption.builder().isPrefix(true).build()).get().getKvs();
    }

    static String join(List<KeyValue> pairs, Function<KeyValue, ByteSequence> part) {
        return pairs.stream().map(part).map(ByteSequence::toString).collect(Collectors.joining(" "));
    }

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }
}
