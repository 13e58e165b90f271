package trial;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import java.util.Scanner;
import java.util.stream.Collectors;

/** Nacos's Java client, 1.4 or newer, behind the lines that src/nacos/failover.rs describes. Arguments: SERVERS PORT. */
public class Client {
    private static final String GROUP = "DEFAULT_GROUP";

    public static void main(String[] arguments) throws Exception {
        ConfigService config = NacosFactory.createConfigService(arguments[0]);
        NamingService naming = NacosFactory.createNamingService(arguments[0]);
        config.addListener("shared", GROUP, new AbstractListener() {
            @Override
            public void receiveConfigInfo(String content) {
                System.out.println("config " + (content == null ? "" : content));
            }
        });
        naming.subscribe("orders", event -> {
            var healthy = ((NamingEvent) event).getInstances().stream().filter(Instance::isHealthy);
            System.out.println("instances " + healthy.map(instance -> "" + instance.getPort()).collect(Collectors.joining(",")));
        });
        naming.registerInstance("orders", "127.0.0.1", Integer.parseInt(arguments[1]));
        System.out.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            try {
                System.out.println(config.publishConfig(words[1], GROUP, words[2]) ? "published" : "refused without a reason");
            } catch (NacosException error) {
                System.out.println("refused " + error);
            }
        }
        System.exit(0);
    }
}
