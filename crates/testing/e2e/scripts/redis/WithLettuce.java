package trial;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.sync.RedisCommands;

/** Writes with Lettuce. */
public class WithLettuce extends Lines {
    private final RedisCommands<String, String> commands;

    WithLettuce(String[] arguments) {
        super(arguments);
        var master = RedisURI.builder().withSentinelMasterId(set);
        String login = PASSWORD == null ? "" : PASSWORD + "@";
        addresses.forEach(address -> master.withSentinel(RedisURI.create("redis://" + login + address)));
        if (PASSWORD != null) {
            master.withPassword(PASSWORD.toCharArray());
        }
        commands = RedisClient.create(master.build()).connect().sync();
    }

    @Override
    void write(String number) {
        commands.sadd("written", number);
    }

    public static void main(String[] arguments) {
        new WithLettuce(arguments).serve();
    }
}
