import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.StringJoiner;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;

/** Answers the lines `fill TABLE ROW=VALUE ...`, `scan TABLE` and `locate TABLE`. The last one gives the port of a region server. */
public class HBaseClient {
    static final byte[] FAMILY = "values".getBytes();

    public static void main(String[] arguments) throws Exception {
        try (var connection = ConnectionFactory.createConnection(); var input = new Scanner(System.in)) {
            while (input.hasNextLine()) {
                var words = List.of(input.nextLine().split(" "));
                var name = TableName.valueOf(words.get(1));
                Object reply = switch (words.get(0)) {
                    case "fill" -> fill(connection, name, words.subList(2, words.size()));
                    case "scan" -> scan(connection, name);
                    case "locate" -> connection.getRegionLocator(name).getRegionLocation(new byte[0], true).getPort();
                    default -> throw new IllegalArgumentException(words.get(0));
                };
                System.out.println("=> " + reply);
            }
        }
    }

    /** Creates a table of two regions with these rows. */
    static String fill(Connection connection, TableName name, List<String> rows) throws Exception {
        var descriptor = TableDescriptorBuilder.newBuilder(name).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build();
        var puts = new ArrayList<Put>();
        for (var row : rows) {
            var parts = row.split("=");
            puts.add(new Put(parts[0].getBytes()).addColumn(FAMILY, null, parts[1].getBytes()));
        }
        try (var admin = connection.getAdmin(); var table = connection.getTable(name)) {
            admin.createTable(descriptor, new byte[][] {puts.get(puts.size() / 2).getRow()});
            table.put(puts);
            // HBase does not promise that a write-ahead log on local files survives a kill.
            admin.flush(name);
            admin.flush(TableName.META_TABLE_NAME);
        }
        return "done";
    }

    static String scan(Connection connection, TableName name) throws Exception {
        var rows = new StringJoiner(" ");
        try (var table = connection.getTable(name); var scanner = table.getScanner(FAMILY)) {
            scanner.forEach(row -> rows.add(new String(row.getRow()) + "=" + new String(row.value())));
        }
        return rows.toString();
    }
}
