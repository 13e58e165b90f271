import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.StreamingFileSink;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;

/** Submits a job that writes 0, 1, 2 and so on into files, and prints its ID. The arguments are the folders of configuration and output. */
public class FlinkJob {
    public static void main(String[] arguments) throws Exception {
        var environment = new StreamExecutionEnvironment(GlobalConfiguration.loadConfiguration(arguments[0]));
        var numbers = new DataGeneratorSource<Long>(number -> number, Long.MAX_VALUE, RateLimiterStrategy.perSecond(20), Types.LONG);
        StreamingFileSink<Long> files = StreamingFileSink.forRowFormat(new Path(arguments[1]), new SimpleStringEncoder<Long>())
            .withRollingPolicy(OnCheckpointRollingPolicy.build())
            .build();
        environment.fromSource(numbers, WatermarkStrategy.noWatermarks(), "numbers").addSink(files);
        System.out.println(environment.executeAsync("numbers").getJobID());
    }
}
