package trial;

import com.netflix.discovery.EurekaClient;
import com.netflix.eureka.registry.PeerAwareInstanceRegistry;
import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.concurrent.CountDownLatch;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.cloud.netflix.eureka.server.EnableEurekaServer;
import org.springframework.cloud.netflix.eureka.server.event.EurekaServerStartedEvent;
import org.springframework.context.annotation.Bean;

/**
 * The real Eureka server behind the Basic authentication in the system property {@code login}. The arguments are Spring's properties.
 * It prints {@code ready COUNT} with the number of instances that it has copied from a peer, and a line for each refused login.
 */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
@EnableEurekaServer
public class Guarded {
    public static void main(String[] arguments) throws InterruptedException {
        // On a cut link, Eureka connects ten times a second. With TLS 1.3, each attempt would first make keys.
        System.setProperty("jdk.tls.client.protocols", "TLSv1.2");
        var application = new SpringApplication(Guarded.class);
        var started = new CountDownLatch(1);
        application.addListeners(event -> {
            if (event instanceof EurekaServerStartedEvent) {
                started.countDown();
            }
        });
        var context = application.run(arguments);
        started.await();
        var copied = context.getBean(EurekaClient.class).getApplications().size();
        var stored = context.getBean(PeerAwareInstanceRegistry.class).getApplications().size();
        System.out.println("ready " + Math.min(copied, stored));
    }

    @Bean
    FilterRegistrationBean<Filter> login() {
        String expected = "Basic " + Base64.getEncoder().encodeToString(System.getProperty("login").getBytes(StandardCharsets.UTF_8));
        var registration = new FilterRegistrationBean<Filter>((request, response, chain) -> {
            if (expected.equals(((HttpServletRequest) request).getHeader("Authorization"))) {
                chain.doFilter(request, response);
            } else {
                System.out.println("failure: a login is refused at " + ((HttpServletRequest) request).getRequestURI());
                ((HttpServletResponse) response).setStatus(401);
            }
        });
        registration.setOrder(Integer.MIN_VALUE);
        return registration;
    }
}
