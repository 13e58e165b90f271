package trial;

import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;

/**
 * A Spring application that serves its port number, and calls the service that each line of its input names.
 * Its class path decides whether it uses Eureka or Nacos. Its arguments are properties of Spring.
 */
@SpringBootApplication
@RestController
public class Cross {
    private final Environment environment;

    public Cross(Environment environment) {
        this.environment = environment;
    }

    @Bean
    @LoadBalanced
    static RestTemplate balanced() {
        return new RestTemplate();
    }

    @GetMapping("/port")
    public String port() {
        return environment.getProperty("server.port");
    }

    public static void main(String[] arguments) {
        RestTemplate balanced = SpringApplication.run(Cross.class, arguments).getBean(RestTemplate.class);
        System.out.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            try {
                System.out.println("answer " + balanced.getForObject("http://" + input.nextLine() + "/port", String.class));
            } catch (RuntimeException error) {
                System.out.println("failed " + error);
            }
        }
        System.exit(0);
    }
}
