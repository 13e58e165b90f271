import java.util.List;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.metadata.MetadataRecordType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints the features, records, requests and settings of the release on the class path, one on each line. */
public final class Inventory {
    private Inventory() {}

    public static void main(String[] arguments) {
        features();

        for (MetadataRecordType type : MetadataRecordType.values()) {
            String name = type.newMetadataRecord().getClass().getSimpleName();
            print("record %d %s up to %d", type.id(), name, type.highestSupportedVersion());
        }
        for (ApiKeys key : ApiKeys.apisForListener(ApiMessageType.ListenerType.CONTROLLER)) {
            print("request %s up to %d", key.name, key.latestVersion(false));
        }

        settings("topic", LogConfig.configDefCopy());
        settings("group", GroupConfig.CONFIG_DEF);
        settings("metrics", ClientMetricsConfigs.configDef());
        for (String name : KafkaConfig.configDef().names()) {
            print("server setting %s", name);
        }
    }

    private static void features() {
        MetadataVersion latest = MetadataVersion.LATEST_PRODUCTION;
        print("feature metadata.version %d to %d", MetadataVersion.MINIMUM_VERSION.featureLevel(), latest.featureLevel());
        for (Feature feature : Feature.PRODUCTION_FEATURES) {
            print("feature %s %d to %d", feature.featureName(), feature.minimumProduction(), feature.latestProduction());
        }

        for (MetadataVersion version : MetadataVersion.VERSIONS) {
            if (version.isProduction() && version.didMetadataChange()) {
                print("new records at %d", version.featureLevel());
            }
            boolean isSupported = version.isProduction() && version.isAtLeast(MetadataVersion.IBP_3_9_IV0);
            if (isSupported && version == MetadataVersion.fromVersionString(version.shortVersion(), false)) {
                release(version);
            }
        }
    }

    /** The levels that a new cluster of this release has. */
    private static void release(MetadataVersion version) {
        print("release %s metadata.version %d", version.shortVersion(), version.featureLevel());
        for (Feature feature : Feature.PRODUCTION_FEATURES) {
            if (feature != Feature.KRAFT_VERSION && feature.defaultLevel(version) > 0) {
                print("release %s %s %d", version.shortVersion(), feature.featureName(), feature.defaultLevel(version));
            }
        }
    }

    private static void settings(String kind, ConfigDef definitions) {
        for (ConfigDef.ConfigKey key : definitions.configKeys().values()) {
            // Users can set the internal settings of groups too.
            if (!key.internalConfig || kind.equals("group")) {
                print("%s setting %s=%s", kind, key.name, text(key.defaultValue));
            }
        }
    }

    private static String text(Object value) {
        if (value instanceof List<?> items) {
            return items.stream().map(Object::toString).collect(Collectors.joining(","));
        }
        return value == null ? "" : value.toString();
    }

    private static void print(String format, Object... values) {
        System.out.println(String.format(format, values));
    }
}
