import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * The checked producers of the fault lab, one for each partition. The argument is the list of brokers 1 to 3. Each acknowledgement
 * prints the number of its partition. The commands "settled" and "audit" print a line that starts with "ok" or "failed".
 */
public final class Faults {
    private static final String TOPIC = "numbers";
    private static final Set<TopicPartition> PARTITIONS =
            Set.of(new TopicPartition(TOPIC, 0), new TopicPartition(TOPIC, 1), new TopicPartition(TOPIC, 2));
    private static final Duration PACE = Duration.ofMillis(400);
    private static final Duration AUDIT_TIMEOUT = Duration.ofSeconds(20);
    private static final PrintStream ANSWERS = System.out;

    private final Properties properties = new Properties();
    private final Admin admin;
    private final AtomicLong next = new AtomicLong();
    private final Set<Long> acknowledged = ConcurrentHashMap.newKeySet();
    /** The offset of the last acknowledged record of each partition. */
    private final Map<Integer, Long> lastOffsets = new ConcurrentHashMap<>();

    private Faults(String brokers) {
        // Short timeouts, so that the time without service is that of the servers.
        properties.putAll(Map.of("bootstrap.servers", brokers, "request.timeout.ms", "2000", "delivery.timeout.ms", "3000",
                "max.block.ms", "3000", "default.api.timeout.ms", "5000", "socket.connection.setup.timeout.ms", "1000",
                "socket.connection.setup.timeout.max.ms", "1000"));
        properties.putAll(Map.of("acks", "all", "enable.idempotence", "false", "auto.offset.reset", "earliest"));
        admin = Admin.create(properties);
    }

    public static void main(String[] arguments) throws Exception {
        // Kafka's classes log to the standard output.
        System.setOut(System.err);
        Faults clients = new Faults(arguments[0]);
        while (!clients.createTopic()) {
            Thread.sleep(1000);
        }
        PARTITIONS.forEach(partition -> new Thread(() -> clients.produce(partition.partition())).start());
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                ANSWERS.println("ok " + (line.equals("audit") ? clients.audit() : clients.settled()));
            } catch (ExecutionException | RuntimeException error) {
                ANSWERS.println("failed " + error.toString().replace('\n', ' '));
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private boolean createTopic() throws InterruptedException {
        NewTopic topic = new NewTopic(TOPIC, Map.of(0, List.of(1, 2, 3), 1, List.of(2, 3, 1), 2, List.of(3, 1, 2)));
        topic.configs(Map.of("min.insync.replicas", "2", "segment.bytes", "1048576"));
        try {
            admin.createTopics(List.of(topic)).all().get();
            return true;
        } catch (ExecutionException error) {
            System.err.println("no topic yet: " + error);
            return error.getCause() instanceof TopicExistsException;
        }
    }

    private void produce(int partition) {
        var producer = new KafkaProducer<>(properties, new LongSerializer(), new ByteArraySerializer());
        while (true) {
            long number = next.getAndIncrement();
            try {
                var stored = producer.send(new ProducerRecord<>(TOPIC, partition, number, new byte[2000])).get();
                lastOffsets.put(partition, stored.offset());
                acknowledged.add(number);
                ANSWERS.println(partition);
            } catch (ExecutionException | InterruptedException | KafkaException error) {
                System.err.println("partition " + partition + ": " + error);
            }
            LockSupport.parkNanos(PACE.toNanos());
        }
    }

    /** Fails unless all replicas are in sync, and each broker leads one partition. */
    private String settled() throws ExecutionException, InterruptedException {
        for (var partition : admin.describeTopics(List.of(TOPIC)).allTopicNames().get().get(TOPIC).partitions()) {
            if (partition.isr().size() < partition.replicas().size()) {
                throw new IllegalStateException("replicas out of sync: " + partition);
            }
            if (!partition.replicas().get(0).equals(partition.leader())) {
                admin.electLeaders(ElectionType.PREFERRED, PARTITIONS).partitions().get();
                throw new IllegalStateException("the preferred replica does not lead: " + partition);
            }
        }
        return "";
    }

    /** Returns the numbers of checked and of lost records, and deletes the checked ones. */
    private String audit() {
        Set<Long> due = new HashSet<>(acknowledged);
        Map<Integer, Long> last = Map.copyOf(lastOffsets);
        Set<Long> missing = new HashSet<>(due);
        Map<TopicPartition, RecordsToDelete> checked = new HashMap<>();
        long deadline = System.nanoTime() + AUDIT_TIMEOUT.toNanos();
        try (var consumer = new KafkaConsumer<>(properties, new LongDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(PARTITIONS);
            Map<TopicPartition, Long> ends = consumer.endOffsets(PARTITIONS);
            // A broker that was cut off still answers as the leader for a moment. After a true loss, the next record passes this check.
            if (PARTITIONS.stream().anyMatch(partition -> ends.get(partition) <= last.getOrDefault(partition.partition(), -1L))) {
                throw new IllegalStateException("a former leader reports the end offsets " + ends);
            }
            while (PARTITIONS.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                if (System.nanoTime() - deadline > 0) {
                    throw new IllegalStateException("the consumer does not reach " + ends);
                }
                for (var record : consumer.poll(PACE)) {
                    if (missing.remove(record.key())) {
                        checked.put(new TopicPartition(TOPIC, record.partition()), RecordsToDelete.beforeOffset(record.offset()));
                    }
                }
            }
        }
        acknowledged.removeAll(due);
        // If this fails, the next audit deletes them.
        admin.deleteRecords(checked);
        return due.size() + " " + missing.size();
    }
}
