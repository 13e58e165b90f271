package trial;

import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;

/** A Spring Cloud Alibaba application: the consumer, or a provider whose greeting comes from Nacos. Arguments: SERVERS PORT NAME. */
@SpringBootApplication
@RestController
public class Spring {
    private final Environment environment;

    public Spring(Environment environment) {
        this.environment = environment;
    }

    @GetMapping("/greeting")
    public String greeting() {
        return environment.getProperty("greeting") + " from " + environment.getProperty("trial.name");
    }

    public static void main(String[] arguments) {
        var context = SpringApplication.run(
                Spring.class,
                "--spring.application.name=" + (arguments[2].equals("consumer") ? "consumer" : "shop"),
                "--spring.cloud.nacos.server-addr=" + arguments[0],
                "--spring.cloud.nacos.discovery.ip=127.0.0.1",
                "--spring.config.import=nacos:shop.properties",
                "--server.address=127.0.0.1",
                "--server.port=" + arguments[1],
                "--trial.name=" + arguments[2],
                "--logging.level.root=warn");
        DiscoveryClient discovery = context.getBean(DiscoveryClient.class);
        System.out.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            try {
                var providers = discovery.getInstances("shop");
                if (providers.size() != 1 || !discovery.getServices().contains("shop")) {
                    throw new IllegalStateException(providers.size() + " providers in " + discovery.getServices());
                }
                System.out.println("answer " + new RestTemplate().getForObject(providers.get(0).getUri() + "/greeting", String.class));
            } catch (RuntimeException error) {
                System.out.println("failed " + error);
            }
        }
        System.exit(0);
    }
}
