package trial;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.stream.Collectors;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.discovery.event.HeartbeatEvent;
import org.springframework.context.ApplicationListener;

/**
 * A Spring Cloud Netflix application behind the lines that long-runs/src/clients/eureka/program.rs describes.
 * It has no component scan, since the old Spring cannot read classes of Java 17.
 */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Spring {
    public static void main(String[] arguments) throws IOException {
        var context = SpringApplication.run(
                Spring.class,
                "--spring.application.name=orders",
                "--eureka.client.serviceUrl.defaultZone=" + arguments[0],
                "--eureka.client.registry-fetch-interval-seconds=1",
                "--eureka.instance.hostname=127.0.0.1",
                "--eureka.instance.ip-address=127.0.0.1",
                "--eureka.instance.lease-renewal-interval-in-seconds=1",
                "--eureka.instance.lease-expiration-duration-in-seconds=" + arguments[2],
                "--eureka.instance.metadata-map.note=" + Files.readString(Path.of("note")),
                "--server.address=127.0.0.1",
                "--server.port=" + arguments[1],
                "--logging.level.root=error");
        reportMismatches();
        DiscoveryClient discovery = context.getBean(DiscoveryClient.class);
        // Spring publishes this event after each fetch.
        context.addApplicationListener(new ApplicationListener<HeartbeatEvent>() {
            @Override
            public void onApplicationEvent(HeartbeatEvent event) {
                var instances = discovery.getInstances("orders").stream().map(Spring::describe);
                System.out.println("instances " + instances.collect(Collectors.joining(",")));
            }
        });
        System.in.transferTo(OutputStream.nullOutputStream());
        context.close();
        System.exit(0);
    }

    private static String describe(ServiceInstance instance) {
        byte[] note = instance.getMetadata().getOrDefault("note", "").getBytes(StandardCharsets.UTF_8);
        return instance.getPort() + "=" + HexFormat.of().formatHex(note);
    }

    /** The client repairs a wrong delta with a full fetch, and says so only in its debug log. */
    private static void reportMismatches() {
        var appender = new AppenderBase<ILoggingEvent>() {
            @Override
            protected void append(ILoggingEvent event) {
                if (event.getMessage().contains("hashcodes do not match")) {
                    System.out.println("mismatch " + event.getFormattedMessage());
                } else if (event.getLevel().isGreaterOrEqual(Level.WARN)) {
                    System.out.println("note " + event.getFormattedMessage());
                }
            }
        };
        appender.start();
        Logger logger = (Logger) LoggerFactory.getLogger("com.netflix.discovery.DiscoveryClient");
        logger.setAdditive(false);
        logger.setLevel(Level.DEBUG);
        logger.addAppender(appender);
    }
}
