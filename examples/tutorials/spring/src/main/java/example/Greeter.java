package example;

import java.util.List;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A service that takes its greeting from Nacos, and registers there. docs/tutorials/spring.md explains it. */
@SpringBootApplication
public class Greeter {
    public static void main(String[] arguments) {
        SpringApplication.run(Greeter.class, arguments);
    }
}

@RestController
@RefreshScope
class GreetingController {
    @Value("${greeting}")
    private String greeting;

    @GetMapping("/greeting")
    public String greeting() {
        return greeting + "\n";
    }
}

@RestController
class InstancesController {
    private final DiscoveryClient discovery;

    InstancesController(DiscoveryClient discovery) {
        this.discovery = discovery;
    }

    @GetMapping("/instances")
    public String instances() {
        List<String> found = discovery.getInstances("greeter").stream().map(instance -> instance.getUri().toString()).sorted().toList();
        return found.size() + " registered: " + String.join(" ", found) + "\n";
    }
}
