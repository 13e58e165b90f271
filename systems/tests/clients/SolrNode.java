import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/** Starts a node, since Solr's start script is not among its jars. The arguments are the home folder and the port. */
public class SolrNode {
    public static void main(String[] arguments) throws Exception {
        new JettySolrRunner(arguments[0], JettyConfig.builder().setPort(Integer.parseInt(arguments[1])).build()).start();
        System.out.println("the node is ready");
    }
}
