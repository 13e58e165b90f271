package trial;

import java.util.LinkedHashSet;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;

/** Writes with Jedis. */
public class WithJedis extends Lines {
    private final RedisSentinelClient client;

    WithJedis(String[] arguments) {
        super(arguments);
        var login = DefaultJedisClientConfig.builder().password(PASSWORD).build();
        var sentinels = new LinkedHashSet<>(addresses.stream().map(HostAndPort::from).toList());
        client = RedisSentinelClient.builder()
                .masterName(set).sentinels(sentinels).sentinelClientConfig(login).clientConfig(login).build();
    }

    @Override
    void write(String number) {
        client.sadd("written", number);
    }

    public static void main(String[] arguments) {
        new WithJedis(arguments).serve();
    }
}
