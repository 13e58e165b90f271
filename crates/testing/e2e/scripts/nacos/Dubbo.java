package trial;

import java.util.Scanner;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.MetricsConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;

/** A Dubbo application with Nacos as its registry, configuration centre and metadata store. Arguments: SERVERS PORT NAME. */
public class Dubbo {
    public interface Greeter {
        String greet();
    }

    public static class Provider implements Greeter {
        private final String name;

        Provider(String name) {
            this.name = name;
        }

        @Override
        public String greet() {
            return "hello from " + name;
        }
    }

    public static void main(String[] arguments) {
        // Dubbo would probe the address of each network interface.
        System.setProperty("dubbo.network.interface.ignored", ".*");
        boolean consumes = arguments[2].equals("consumer");
        ApplicationConfig application = new ApplicationConfig(consumes ? "consumer" : "shop");
        application.setQosEnable(false);
        // The metadata go through Nacos, so the application opens no port for them.
        application.setMetadataType("remote");
        RegistryConfig registry = new RegistryConfig("nacos://" + arguments[0].replaceFirst(",", "?backup="));
        ProtocolConfig protocol = new ProtocolConfig("dubbo", Integer.parseInt(arguments[1]));
        protocol.setHost("provider.test");
        DubboBootstrap bootstrap = DubboBootstrap.getInstance().application(application).registry(registry).protocol(protocol);
        MetricsConfig metrics = new MetricsConfig();
        metrics.setExportMetricsService(false);
        bootstrap.metrics(metrics);
        ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
        if (consumes) {
            reference.setInterface(Greeter.class);
            reference.setCheck(false);
            bootstrap.reference(reference);
        } else {
            ServiceConfig<Greeter> service = new ServiceConfig<>();
            service.setInterface(Greeter.class);
            service.setRef(new Provider(arguments[2]));
            bootstrap.service(service);
        }
        bootstrap.start();
        System.out.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            try {
                System.out.println("answer " + reference.get().greet());
            } catch (RuntimeException error) {
                System.out.println("failed " + error);
            }
        }
        System.exit(0);
    }
}
