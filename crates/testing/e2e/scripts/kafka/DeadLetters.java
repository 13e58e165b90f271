import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * For each line of the input, writes that line to the topic `jobs`, and rejects it as a consumer of the share group `workers`.
 * It answers once the record is in the dead-letter queue `dlq.jobs`.
 */
public final class DeadLetters {
    private static final Duration POLL = Duration.ofMillis(200);

    private DeadLetters() {}

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String job = input.readLine(); job != null; job = input.readLine()) {
            Map<String, Object> server = Map.of("bootstrap.servers", arguments[0]);
            try (var producer = new KafkaProducer<>(server, new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("jobs", job)).get();
            }
            reject(arguments[0], job);
            awaitLetter(server, job);
            System.out.println("dead letter " + job);
        }
    }

    private static void reject(String servers, String job) {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", servers, "group.id", "workers", "share.acknowledgement.mode", "explicit");
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("jobs"));
            boolean isRejected = false;
            while (!isRejected) {
                for (ConsumerRecord<String, String> record : consumer.poll(POLL)) {
                    consumer.acknowledge(record, AcknowledgeType.REJECT);
                    isRejected |= job.equals(record.value());
                }
                consumer.commitSync();
            }
        }
    }

    private static void awaitLetter(Map<String, Object> server, String job) {
        try (var consumer = new KafkaConsumer<>(server, new StringDeserializer(), new StringDeserializer())) {
            List<TopicPartition> queue = List.of(new TopicPartition("dlq.jobs", 0));
            consumer.assign(queue);
            consumer.seekToBeginning(queue);
            boolean hasArrived = false;
            while (!hasArrived) {
                for (ConsumerRecord<String, String> letter : consumer.poll(POLL)) {
                    hasArrived |= job.equals(letter.value());
                }
            }
        }
    }
}
