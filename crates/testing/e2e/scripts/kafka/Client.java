import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/** The Java client: does what each line of its input says, and answers with a line. Its argument is the list of brokers. */
public final class Client {
    private static final long PATIENCE_MS = 120_000;

    private final String brokers;
    private final Admin admin;
    /** Numbers that a broker acknowledged. */
    private final Set<Long> written = new ConcurrentSkipListSet<>();
    private volatile Flow flow;
    /** Each time, another group reads from the beginning. */
    private int groups;
    /** Records of all fills so far. Each has a number of its own. */
    private long filled;

    private Client(String brokers) {
        this.brokers = brokers;
        this.admin = Admin.create(Map.of("bootstrap.servers", brokers));
    }

    public static void main(String[] arguments) throws Exception {
        // Kafka's classes log to the standard output, which is for answers here.
        PrintStream answers = System.out;
        System.setOut(System.err);
        Client client = new Client(arguments[0]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            answers.println(client.run(line.split(" ")));
            answers.flush();
        }
        System.exit(0);
    }

    private String run(String[] words) throws Exception {
        switch (words[0]) {
            case "create":
                NewTopic topic = new NewTopic(words[1], Integer.parseInt(words[2]), Short.parseShort(words[3]));
                admin.createTopics(List.of(topic.configs(Map.of("min.insync.replicas", words[4])))).all().get();
                return "created";
            case "start":
                flow = new Flow(words[1], words.length > 2 ? Long.parseLong(words[2]) : 2);
                flow.start();
                return "started";
            case "advance":
                return "advanced, longest stall " + flow.advance(Integer.parseInt(words[1])) + " ms";
            case "stop":
                flow.isStopped = true;
                flow.join();
                return "wrote " + written.size();
            case "read":
                return read(words[1]);
            case "transactions":
                return transactions(words[1], Integer.parseInt(words[2]));
            case "fill":
                return fill(words[1], Integer.parseInt(words[2]));
            case "once":
                return once(words[1]);
            case "describe":
                return describe(words[1]);
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    private Properties properties(String... pairs) {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", brokers);
        for (int i = 0; i < pairs.length; i += 2) {
            properties.put(pairs[i], pairs[i + 1]);
        }
        return properties;
    }

    private KafkaProducer<Long, Long> producer(String... pairs) {
        return new KafkaProducer<>(properties(pairs), new LongSerializer(), new LongSerializer());
    }

    /** Writes one number after the other, with acknowledgement of all replicas in sync. */
    private final class Flow extends Thread {
        private final String topic;
        private final long pauseMilliseconds;
        private long acknowledgedAt = System.nanoTime();
        private long longest;
        private int count;
        volatile boolean isStopped;

        Flow(String topic, long pauseMilliseconds) {
            this.topic = topic;
            this.pauseMilliseconds = pauseMilliseconds;
            setDaemon(true);
        }

        @Override
        public void run() {
            try (KafkaProducer<Long, Long> producer = producer("linger.ms", "0")) {
                for (long number = 0; !isStopped; number++) {
                    long sent = number;
                    producer.send(new ProducerRecord<>(topic, sent, sent), (metadata, error) -> {
                        if (error == null) {
                            acknowledge(sent);
                        } else {
                            System.err.println("number " + sent + ": " + error);
                        }
                    });
                    Thread.sleep(pauseMilliseconds);
                }
            } catch (InterruptedException interrupted) {
                throw new IllegalStateException(interrupted);
            }
        }

        private synchronized void acknowledge(long number) {
            long now = System.nanoTime();
            longest = Math.max(longest, now - acknowledgedAt);
            acknowledgedAt = now;
            count++;
            written.add(number);
            notifyAll();
        }

        /** Waits for so many more acknowledgements; returns the longest time without one since the last call. */
        synchronized long advance(int more) throws InterruptedException {
            int goal = count + more;
            long deadline = System.currentTimeMillis() + PATIENCE_MS;
            while (count < goal) {
                if (System.currentTimeMillis() > deadline) {
                    throw new IllegalStateException("no further acknowledgement, after " + count);
                }
                wait(1000);
            }
            long milliseconds = TimeUnit.NANOSECONDS.toMillis(longest);
            longest = 0;
            return milliseconds;
        }
    }

    /** Gives each partition so many records of 16 KiB, so that a copy of it takes time. */
    private String fill(String topic, int count) throws ExecutionException, InterruptedException {
        try (KafkaProducer<Long, Long> producer = producer("linger.ms", "0")) {
            int partitions = producer.partitionsFor(topic).size();
            Map<Long, Future<?>> sent = new TreeMap<>();
            for (int index = 0; index < count * partitions; index++) {
                long number = 2_000_000_000L + filled++;
                ProducerRecord<Long, Long> record = new ProducerRecord<>(topic, index % partitions, number, number);
                record.headers().add("padding", new byte[16 << 10]);
                sent.put(number, producer.send(record));
            }
            for (Future<?> acknowledgement : sent.values()) {
                acknowledgement.get();
            }
            written.addAll(sent.keySet());
        }
        return "filled";
    }

    /** Sends one record with acks=all and without a retry. Returns the name of the error, if there is one. */
    private String once(String topic) throws InterruptedException {
        try (KafkaProducer<Long, Long> producer = producer("enable.idempotence", "false", "retries", "0", "acks", "all")) {
            producer.send(new ProducerRecord<>(topic, 0L, 0L)).get();
            return "acknowledged";
        } catch (ExecutionException failure) {
            return failure.getCause().getClass().getSimpleName();
        }
    }

    /** Reads as a member of a group until all that was written is there, and nothing that was aborted. */
    private String read(String topic) {
        Set<Long> missing = new ConcurrentSkipListSet<>(written);
        int aborted = 0;
        try (KafkaConsumer<Long, Long> consumer = new KafkaConsumer<>(
                properties("group.id", "readers-" + ++groups, "auto.offset.reset", "earliest", "isolation.level", "read_committed"),
                new LongDeserializer(), new LongDeserializer())) {
            consumer.subscribe(List.of(topic));
            long deadline = System.currentTimeMillis() + PATIENCE_MS;
            while (!missing.isEmpty() && System.currentTimeMillis() < deadline) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    missing.remove(record.value());
                    aborted += record.value() < 0 ? 1 : 0;
                }
            }
            consumer.commitSync();
        }
        return "read " + written.size() + ", missing " + missing.size() + ", aborted " + aborted;
    }

    /** Every second one is aborted. Its numbers are negative. */
    private String transactions(String topic, int count) {
        try (KafkaProducer<Long, Long> producer = producer("transactional.id", "writer")) {
            producer.initTransactions();
            for (long number = 1; number <= count; number++) {
                long value = number % 2 == 0 ? -number : 1_000_000_000 + number;
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, value, value));
                if (value < 0) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    written.add(value);
                }
            }
        }
        return "done";
    }

    /** As in `0:1[1,2,3] 1:2[2,3]`: partition, leader, replicas in sync. */
    private String describe(String topic) throws Exception {
        TopicDescription description = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
        return description.partitions().stream().map(partition -> partition.partition() + ":"
                + (partition.leader() == null ? "none" : partition.leader().idString())
                + partition.isr().stream().sorted(Comparator.comparing(node -> node.id())).map(node -> node.idString())
                        .collect(Collectors.joining(",", "[", "]")))
                .collect(Collectors.joining(" "));
    }
}
