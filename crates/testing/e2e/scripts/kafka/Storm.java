import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLongArray;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.metadata.BrokerRegistrationChangeRecord;
import org.apache.kafka.common.metadata.PartitionChangeRecord;
import org.apache.kafka.common.metadata.RegisterBrokerRecord;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.record.internal.FileLogInputStream.FileChannelRecordBatch;
import org.apache.kafka.common.record.internal.FileRecords;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;
import org.apache.kafka.metadata.MetadataRecordSerde;

/**
 * Clients in a storm. One writes numbers to each partition of a topic, one copies them to another topic in transactions, and one reads
 * both topics: each partition must hold each number once, in order. Arguments are the list of brokers and their data folders.
 */
public final class Storm {
    private static final int PARTITIONS = 6;
    private static final String NUMBERS = "numbers";
    private static final String COPIES = "copies";
    private static final String METADATA = "__cluster_metadata-0";
    private static final long PATIENCE_MS = 150_000;
    /** Between two numbers of a partition. */
    private static final long PACE_MS = 100;
    /** So many transactions, and one is aborted. */
    private static final int ABORTED = 7;
    private static final int MOST_FINDINGS = 20;

    private final String brokers;
    private final List<Path> folders;
    private final List<String> findings = new ArrayList<>();
    private final Writer writer = new Writer();
    private Reader reader = new Reader();
    private final Map<Integer, Long> registered = new HashMap<>();
    private long nextRecord;

    private Storm(String[] arguments) {
        brokers = arguments[0];
        folders = Arrays.stream(arguments).skip(1).map(Path::of).toList();
    }

    public static void main(String[] arguments) throws Exception {
        // Kafka's classes log to the standard output, which is for answers here.
        PrintStream answers = System.out;
        System.setOut(System.err);
        Storm storm = new Storm(arguments);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            answers.println(storm.run(line));
            answers.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    private String run(String command) throws Exception {
        switch (command) {
            case "start":
                try (Admin admin = Admin.create(Map.of("bootstrap.servers", brokers))) {
                    Map<String, String> configs = Map.of("min.insync.replicas", "2");
                    admin.createTopics(List.of(new NewTopic(NUMBERS, PARTITIONS, (short) 3).configs(configs),
                            new NewTopic(COPIES, PARTITIONS, (short) 3).configs(configs))).all().get();
                }
                writer.start();
                reader.start();
                new Copier().start();
                return "started";
            case "settle":
                return settle(false);
            case "settle again":
                return settle(true);
            case "records":
                return records();
            default:
                throw new IllegalArgumentException(command);
        }
    }

    private void found(String finding) {
        synchronized (findings) {
            if (findings.size() < MOST_FINDINGS) {
                findings.add(finding);
            }
        }
    }

    private Properties properties(String... pairs) {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", brokers);
        properties.put("request.timeout.ms", "10000");
        for (int i = 0; i < pairs.length; i += 2) {
            properties.put(pairs[i], pairs[i + 1]);
        }
        return properties;
    }

    /** Writes to all partitions, and never gives up a number. */
    private final class Writer extends Thread {
        private final AtomicLongArray written = new AtomicLongArray(PARTITIONS);
        private final AtomicLongArray acknowledged = new AtomicLongArray(PARTITIONS);
        private boolean isPaused;
        private long acknowledgedAt = System.nanoTime();
        private long longest;

        @Override
        public void run() {
            try (KafkaProducer<Long, Long> producer = new KafkaProducer<>(
                    properties("delivery.timeout.ms", String.valueOf(Integer.MAX_VALUE), "max.block.ms", "600000"),
                    new LongSerializer(), new LongSerializer())) {
                while (true) {
                    synchronized (this) {
                        while (isPaused) {
                            wait();
                        }
                        for (int partition = 0; partition < PARTITIONS; partition++) {
                            send(producer, partition, written.getAndIncrement(partition));
                        }
                    }
                    Thread.sleep(PACE_MS);
                }
            } catch (InterruptedException | KafkaException error) {
                found("the writer ended: " + error);
            }
        }

        private void send(KafkaProducer<Long, Long> producer, int partition, long number) {
            producer.send(new ProducerRecord<>(NUMBERS, partition, number, number), (metadata, error) -> {
                if (error == null) {
                    acknowledge(partition);
                } else {
                    found("number " + number + " of partition " + partition + " was refused: " + error);
                }
            });
        }

        private void acknowledge(int partition) {
            long now = System.nanoTime();
            longest = Math.max(longest, now - acknowledgedAt);
            acknowledgedAt = now;
            acknowledged.incrementAndGet(partition);
        }

        synchronized void pause() {
            isPaused = true;
        }

        /** Returns the longest time without an acknowledgement since the last call, in milliseconds. */
        synchronized long goOn() {
            long milliseconds = TimeUnit.NANOSECONDS.toMillis(longest);
            longest = 0;
            acknowledgedAt = System.nanoTime();
            isPaused = false;
            notifyAll();
            return milliseconds;
        }
    }

    /** Copies each number once: the copies and the place in the group are written in one transaction. */
    private final class Copier extends Thread {
        private int transactions;

        @Override
        public void run() {
            while (true) {
                KafkaProducer<Long, Long> producer = new KafkaProducer<>(
                        properties("transactional.id", "copier", "transaction.timeout.ms", "30000"),
                        new LongSerializer(), new LongSerializer());
                try (KafkaConsumer<Long, Long> consumer = new KafkaConsumer<>(
                        properties("group.id", "copiers", "enable.auto.commit", "false", "auto.offset.reset", "earliest",
                                "isolation.level", "read_committed", "session.timeout.ms", "10000",
                                "fetch.min.bytes", "1000000", "fetch.max.wait.ms", "1000"),
                        new LongDeserializer(), new LongDeserializer())) {
                    producer.initTransactions();
                    consumer.subscribe(List.of(NUMBERS));
                    while (true) {
                        copy(producer, consumer);
                    }
                } catch (KafkaException | IllegalStateException error) {
                    // A transaction that fails has no effect. The next producer ends it, and the next consumer begins at its start.
                    System.err.println("the copier begins anew: " + error);
                } finally {
                    producer.close(Duration.ofSeconds(1));
                }
            }
        }

        private void copy(KafkaProducer<Long, Long> producer, KafkaConsumer<Long, Long> consumer) {
            ConsumerRecords<Long, Long> records = consumer.poll(Duration.ofSeconds(1));
            if (records.isEmpty()) {
                return;
            }
            producer.beginTransaction();
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            for (ConsumerRecord<Long, Long> record : records) {
                producer.send(new ProducerRecord<>(COPIES, record.partition(), record.key(), record.value()));
                offsets.put(new TopicPartition(NUMBERS, record.partition()), new OffsetAndMetadata(record.offset() + 1));
            }
            producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            if (++transactions % ABORTED != 0) {
                producer.commitTransaction();
                return;
            }
            producer.abortTransaction();
            for (TopicPartition partition : records.partitions()) {
                consumer.seek(partition, records.records(partition).get(0).offset());
            }
        }
    }

    /** Reads both topics from their beginning. */
    private final class Reader extends Thread {
        final Map<TopicPartition, Long> next = new ConcurrentHashMap<>();
        volatile boolean isStopped;

        Reader() {
            for (String topic : List.of(NUMBERS, COPIES)) {
                for (int partition = 0; partition < PARTITIONS; partition++) {
                    next.put(new TopicPartition(topic, partition), 0L);
                }
            }
        }

        @Override
        public void run() {
            try (KafkaConsumer<Long, Long> consumer = new KafkaConsumer<>(
                    properties("auto.offset.reset", "none", "isolation.level", "read_committed", "fetch.min.bytes", "1000000",
                            "fetch.max.wait.ms", "1000"),
                    new LongDeserializer(), new LongDeserializer())) {
                consumer.assign(next.keySet());
                consumer.seekToBeginning(next.keySet());
                while (!isStopped) {
                    for (ConsumerRecord<Long, Long> record : consumer.poll(Duration.ofSeconds(1))) {
                        check(record);
                    }
                }
            } catch (KafkaException error) {
                found("the reader ended: " + error);
            }
        }

        private void check(ConsumerRecord<Long, Long> record) {
            TopicPartition partition = new TopicPartition(record.topic(), record.partition());
            long expected = next.put(partition, record.value() + 1);
            if (record.value() != expected) {
                found(partition + " has " + record.value() + " instead of " + expected + " at offset " + record.offset());
            }
        }
    }

    /** Waits until everything is acknowledged, copied and read, and compares what the brokers have on their disks. */
    private String settle(boolean fromBeginning) throws Exception {
        long deadline = System.currentTimeMillis() + PATIENCE_MS;
        writer.pause();
        if (fromBeginning) {
            reader.isStopped = true;
            reader.join();
            reader = new Reader();
            reader.start();
        }
        String missing = missing();
        while (!missing.isEmpty() && System.currentTimeMillis() < deadline) {
            Thread.sleep(100);
            missing = missing();
        }
        if (!missing.isEmpty()) {
            found("after " + PATIENCE_MS / 1000 + " s there is still missing:" + missing);
        }
        String difference = difference();
        while (!difference.isEmpty() && System.currentTimeMillis() < deadline) {
            Thread.sleep(500);
            difference = difference();
        }
        if (!difference.isEmpty()) {
            found("the brokers differ: " + difference);
        }
        long count = 0;
        for (int partition = 0; partition < PARTITIONS; partition++) {
            count += writer.acknowledged.get(partition);
        }
        long stall = writer.goOn();
        synchronized (findings) {
            String told = findings.isEmpty() ? "" : "; found: " + String.join("; ", findings);
            findings.clear();
            return count + " numbers, longest stall " + stall + " ms" + told;
        }
    }

    private String missing() {
        StringBuilder missing = new StringBuilder();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            long written = writer.written.get(partition);
            long read = reader.next.get(new TopicPartition(NUMBERS, partition));
            long copied = reader.next.get(new TopicPartition(COPIES, partition));
            if (writer.acknowledged.get(partition) != written || read != written || copied != written) {
                missing.append(" partition " + partition + " has " + written + " numbers, " + writer.acknowledged.get(partition)
                        + " acknowledged, " + read + " read, " + copied + " copied");
            }
        }
        return missing.toString();
    }

    /** The first difference between two brokers. Their copies of the metadata log may have different ends. */
    private String difference() throws IOException {
        for (String topic : List.of(NUMBERS, COPIES)) {
            for (int partition = 0; partition < PARTITIONS; partition++) {
                String difference = difference(topic + "-" + partition, true);
                if (!difference.isEmpty()) {
                    return difference;
                }
            }
        }
        return difference(METADATA, false);
    }

    private String difference(String partition, boolean haveSameEnd) throws IOException {
        for (Path other : folders.subList(1, folders.size())) {
            try (FileRecords first = log(folders.get(0), partition); FileRecords second = log(other, partition)) {
                Iterator<FileChannelRecordBatch> one = first.batches().iterator();
                Iterator<FileChannelRecordBatch> two = second.batches().iterator();
                while (one.hasNext() && two.hasNext()) {
                    String[] batches = {shown(one.next()), shown(two.next())};
                    if (!batches[0].equals(batches[1])) {
                        return partition + ": " + batches[0] + " on broker 1, " + batches[1] + " in " + other;
                    }
                }
                if (haveSameEnd && one.hasNext() != two.hasNext()) {
                    return partition + ": " + (one.hasNext() ? other + " lacks " + shown(one.next())
                            : "broker 1 lacks " + shown(two.next()));
                }
            }
        }
        return "";
    }

    private static FileRecords log(Path folder, String partition) throws IOException {
        return FileRecords.open(new File(folder.resolve(partition).toFile(), "00000000000000000000.log"), false);
    }

    private static String shown(FileChannelRecordBatch batch) {
        return "offset " + batch.baseOffset() + " in epoch " + batch.partitionLeaderEpoch() + " with checksum " + batch.checksum();
    }

    /** New records of the metadata log: elections, and each fenced broker with the times when it was registered and fenced. */
    private String records() throws IOException {
        int elections = 0;
        StringBuilder fences = new StringBuilder();
        try (FileRecords log = log(folders.get(0), METADATA)) {
            for (FileChannelRecordBatch batch : log.batches()) {
                if (batch.baseOffset() < nextRecord || batch.isControlBatch()) {
                    continue;
                }
                nextRecord = batch.nextOffset();
                for (Record record : batch) {
                    Message message = MetadataRecordSerde.INSTANCE
                            .read(new ByteBufferAccessor(record.value()), record.valueSize()).message();
                    if (message instanceof PartitionChangeRecord change && change.leader() >= 0) {
                        elections++;
                    } else if (message instanceof RegisterBrokerRecord broker) {
                        registered.put(broker.brokerId(), record.timestamp());
                    } else if (message instanceof BrokerRegistrationChangeRecord change && change.fenced() > 0) {
                        fences.append(" " + change.brokerId() + ":" + registered.get(change.brokerId()) + ":" + record.timestamp());
                    }
                }
            }
        }
        return elections + " elections, fenced:" + fences;
    }
}
