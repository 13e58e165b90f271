// A broker of ActiveMQ Artemis with a client of its port. Its requests are `state`, `send FIRST END` and `receive`.

import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import org.apache.activemq.artemis.api.core.client.ActiveMQClient;
import org.apache.activemq.artemis.api.core.client.ServerLocator;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;

public class ArtemisBroker {
    public static void main(String[] arguments) throws Exception {
        var broker = new EmbeddedActiveMQ().setConfigResourcePath(arguments[0]).start().getActiveMQServer();
        var locator = ActiveMQClient.createServerLocator("tcp://127.0.0.1:" + arguments[1]);
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            Object reply = switch (input.next()) {
                case "state" -> broker.isActive() ? "active" : broker.isReplicaSync() ? "replicating" : "waiting";
                case "send" -> send(locator, input.nextInt(), input.nextInt());
                case "receive" -> receive(locator);
                default -> throw new IllegalArgumentException("unknown request");
            };
            System.out.println("=> " + reply);
        }
    }

    static String send(ServerLocator locator, int first, int end) throws Exception {
        try (var factory = locator.createSessionFactory(); var session = factory.createSession()) {
            var producer = session.createProducer("orders");
            for (int number = first; number < end; number++) {
                producer.send(session.createMessage(true).putIntProperty("number", number));
            }
            return "sent";
        }
    }

    static List<Integer> receive(ServerLocator locator) throws Exception {
        try (var factory = locator.createSessionFactory(); var session = factory.createSession().start()) {
            var consumer = session.createConsumer("orders");
            var numbers = new ArrayList<Integer>();
            for (var message = consumer.receiveImmediate(); message != null; message = consumer.receiveImmediate()) {
                numbers.add(message.acknowledge().getIntProperty("number"));
            }
            return numbers;
        }
    }
}
