import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.MessageView;

/**
 * Sends numbers through the gRPC proxy and reads them back. Prints "all well", or the failure.
 *
 * Arguments: the address of the proxy, and a topic that exists.
 */
public class Proxied {
    private static final int MESSAGES = 20;
    private static final Duration PATIENCE = Duration.ofSeconds(60);

    public static void main(String[] arguments) {
        try {
            sendAndRead(arguments[0], arguments[1]);
            System.out.println("all well");
        } catch (Exception error) {
            System.out.println("failed " + error + " " + error.getCause());
        }
        System.exit(0);
    }

    private static void sendAndRead(String proxy, String topic) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration configuration =
            ClientConfiguration.newBuilder().setEndpoints(proxy).enableSsl(false).setRequestTimeout(PATIENCE).build();
        var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup("readers")
            .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build();
        var producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        // A new group begins at the end of the topic, with its first request.
        consumer.receive(MESSAGES, PATIENCE);
        Set<String> missing = new TreeSet<>();
        for (int number = 0; number < MESSAGES; number++) {
            String text = Integer.toString(number);
            producer.send(provider.newMessageBuilder().setTopic(topic).setBody(text.getBytes(StandardCharsets.UTF_8)).build());
            missing.add(text);
        }
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        while (!missing.isEmpty()) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("lost " + missing);
            }
            for (MessageView message : consumer.receive(MESSAGES, PATIENCE)) {
                missing.remove(StandardCharsets.UTF_8.decode(message.getBody()).toString());
                consumer.ack(message);
            }
        }
    }
}
