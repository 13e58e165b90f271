// An application behind Sentinel's flow rules. For a line `RESOURCES CALLS`, it replies how many concurrent calls each resource admits.

import com.alibaba.csp.sentinel.Entry;
import com.alibaba.csp.sentinel.SphU;
import com.alibaba.csp.sentinel.datasource.nacos.NacosDataSource;
import com.alibaba.csp.sentinel.slots.block.BlockException;
import com.alibaba.csp.sentinel.slots.block.flow.FlowRule;
import com.alibaba.csp.sentinel.slots.block.flow.FlowRuleManager;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.List;
import java.util.Scanner;
import java.util.stream.IntStream;

public class AlibabaSentinel {
    public static void main(String[] arguments) {
        var source = new NacosDataSource<>(arguments[0], "SENTINEL_GROUP", "flow-rules", AlibabaSentinel::parse);
        FlowRuleManager.register2Property(source.getProperty());
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            int resources = input.nextInt();
            int calls = input.nextInt();
            System.out.println("=> " + IntStream.range(0, resources).mapToObj(number -> admitted("resource-" + number, calls)).toList());
        }
    }

    static List<FlowRule> parse(String json) {
        try {
            return json == null || json.isEmpty() ? List.of() : List.of(new ObjectMapper().readValue(json, FlowRule[].class));
        } catch (JsonProcessingException error) {
            throw new IllegalArgumentException(error);
        }
    }

    static int admitted(String resource, int calls) {
        if (calls == 0) {
            return 0;
        }
        try (Entry entry = SphU.entry(resource)) {
            return 1 + admitted(resource, calls - 1);
        } catch (BlockException refused) {
            return 0;
        }
    }
}
