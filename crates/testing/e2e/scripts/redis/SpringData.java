package trial;

import java.util.LinkedHashSet;
import org.springframework.data.redis.connection.RedisConfiguration;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** A program whose library connects through Spring Data Redis and Lettuce. */
abstract class SpringData extends Lines {
    final LettuceConnectionFactory factory;

    SpringData(String[] arguments) {
        super(arguments);
        RedisConfiguration configuration = set.isEmpty()
                ? LettuceConnectionFactory.createRedisConfiguration("redis://" + addresses.get(0))
                : new RedisSentinelConfiguration(set, new LinkedHashSet<>(addresses));
        factory = new LettuceConnectionFactory(configuration);
        factory.afterPropertiesSet();
    }
}
