import java.util.ArrayList;
import java.util.Scanner;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.Schema;

/** Answers the lines `send COUNT`, which sends the next numbers, and `receive COUNT`. The arguments are the service's URL and the topic. */
public class PulsarMessages {
    public static void main(String[] arguments) throws Exception {
        try (var client = PulsarClient.builder().serviceUrl(arguments[0]).operationTimeout(120, TimeUnit.SECONDS)
                .maxBackoffInterval(2, TimeUnit.SECONDS).build()) {
            // This subscription acknowledges nothing, so each of its consumers begins with the first message.
            var subscription = client.newConsumer(Schema.INT32).topic(arguments[1]).subscriptionName("all");
            subscription.subscribe().close();
            var producer = client.newProducer(Schema.INT32).topic(arguments[1]).enableBatching(false).sendTimeout(0, TimeUnit.SECONDS).create();
            int next = 0;
            for (var input = new Scanner(System.in); input.hasNext();) {
                var command = input.next();
                int count = input.nextInt();
                var numbers = new ArrayList<Integer>();
                if (command.equals("send")) {
                    while (numbers.size() < count) {
                        producer.send(next);
                        numbers.add(next++);
                    }
                } else {
                    try (var consumer = subscription.subscribe()) {
                        while (numbers.size() < count) {
                            numbers.add(consumer.receive().getValue());
                        }
                    }
                }
                System.out.println("=> " + numbers);
            }
        }
    }
}
