import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.AllocateMessageQueueStrategy;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Sends numbers and reads them back, while brokers and members of the ensemble die. Prints "sent N" for each acknowledged number, and
 * "failed" with the cause for each other one. After the line "enough" on standard input it waits for all acknowledged numbers, and
 * prints "all well". It compiles with the clients of RocketMQ 4.9 and 5.
 *
 * Arguments: the name servers, and the topic. With a third one, the consumer starts after "enough", so it gets only what the brokers
 * still have then.
 */
public class Messages {
    /** How long clients keep a route, and brokers a silent consumer, in milliseconds. */
    private static final int INTERVAL = 1000;
    /** How long the consumer may take for what was acknowledged, in milliseconds. */
    private static final long PATIENCE = 170_000;

    /** A broker that hung can count the one consumer twice for two minutes. By default, half of the queues are not read meanwhile. */
    private static final class AllQueues implements AllocateMessageQueueStrategy {
        @Override
        public List<MessageQueue> allocate(String group, String own, List<MessageQueue> queues, List<String> consumers) {
            return queues;
        }

        @Override
        public String getName() {
            return "ALL";
        }
    }

    public static void main(String[] arguments) throws Exception {
        // By default, a consumer misses for two minutes that a request for messages got lost with its broker.
        System.setProperty("rocketmq.client.pull.pullMaxIdleTime", "40000");
        System.setProperty("rocketmq.client.rebalance.waitInterval", "1000");
        Set<Integer> received = ConcurrentHashMap.newKeySet();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("readers-of-" + arguments[1]);
        consumer.setNamesrvAddr(arguments[0]);
        consumer.setPollNameServerInterval(INTERVAL);
        // A new master answers a consumer after the next heartbeat.
        consumer.setHeartbeatBrokerInterval(INTERVAL);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAllocateMessageQueueStrategy(new AllQueues());
        consumer.subscribe(arguments[1], "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> received.add(Integer.parseInt(new String(message.getBody(), StandardCharsets.UTF_8))));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        DefaultMQProducer producer = new DefaultMQProducer("writers-of-" + arguments[1]);
        producer.setNamesrvAddr(arguments[0]);
        producer.setPollNameServerInterval(INTERVAL);
        producer.setRetryTimesWhenSendFailed(0);
        producer.start();

        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        boolean readsLater = arguments.length > 2;
        Set<Integer> sent = new TreeSet<>();
        for (int number = 0; !input.ready(); number++) {
            try {
                byte[] body = Integer.toString(number).getBytes(StandardCharsets.UTF_8);
                SendStatus status = producer.send(new Message(arguments[1], body)).getSendStatus();
                if (status != SendStatus.SEND_OK) {
                    System.out.println("failed " + status);
                    continue;
                }
                sent.add(number);
                System.out.println("sent " + sent.size());
                if (sent.size() == 1 && !readsLater) {
                    // The first message makes the topic.
                    consumer.start();
                }
                Thread.sleep(20);
            } catch (Exception error) {
                System.out.println("failed " + error.toString().lines().findFirst().orElse(""));
                Thread.sleep(100);
            }
        }
        if (readsLater) {
            consumer.start();
        }
        long deadline = System.currentTimeMillis() + PATIENCE;
        while (!received.containsAll(sent) && System.currentTimeMillis() < deadline) {
            Thread.sleep(100);
        }
        sent.removeAll(received);
        System.out.println(sent.isEmpty() ? "all well" : "lost " + sent.size() + ": " + sent);
        System.exit(0);
    }
}
