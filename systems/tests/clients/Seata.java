// An application with Seata's transaction manager. Its requests are `servers`, `begin`, `commit XID` and `rollback XID`.

import io.seata.common.util.NetUtil;
import io.seata.discovery.registry.RegistryFactory;
import io.seata.discovery.registry.RegistryService;
import io.seata.tm.TMClient;
import io.seata.tm.TransactionManagerHolder;
import java.util.Scanner;

public class Seata {
    static final String GROUP = "orders";
    static final int TIMEOUT_MILLISECONDS = 1_800_000;

    public static void main(String[] arguments) throws Exception {
        TMClient.init("shop", GROUP);
        RegistryService<?> registry = RegistryFactory.getInstance();
        var manager = TransactionManagerHolder.get();
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            Object reply = switch (input.next()) {
                case "servers" -> registry.aliveLookup(GROUP).stream().map(server -> NetUtil.toStringAddress(server)).toList();
                case "begin" -> manager.begin("shop", GROUP, "order", TIMEOUT_MILLISECONDS);
                case "commit" -> manager.commit(input.next());
                case "rollback" -> manager.rollback(input.next());
                default -> throw new IllegalArgumentException("unknown request");
            };
            System.out.println("=> " + reply);
        }
    }
}
