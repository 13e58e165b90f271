// An application of Spark. For each line, it sums the numbers below 1000 by their remainder of 4.

import java.util.Scanner;
import java.util.stream.IntStream;
import org.apache.spark.HashPartitioner;
import org.apache.spark.SparkConf;
import org.apache.spark.api.java.JavaSparkContext;
import scala.Tuple2;

public class SparkJob {
    public static void main(String[] arguments) {
        var spark = new JavaSparkContext(arguments[0], "sums", new SparkConf().set("spark.ui.enabled", "false"));
        var numbers = spark.parallelizePairs(IntStream.range(0, 1000).mapToObj(number -> new Tuple2<>(number % 4, number)).toList(), 2);
        for (var input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            // Executors cannot load this class. They only shuffle, and the driver adds.
            var groups = numbers.partitionBy(new HashPartitioner(4)).values().glom().collect();
            System.out.println("=> " + groups.stream().map(group -> group.stream().reduce(0, Integer::sum)).toList());
        }
    }
}
