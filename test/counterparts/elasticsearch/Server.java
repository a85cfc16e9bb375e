import java.util.List;
import java.util.Map;
import org.elasticsearch.common.settings.Settings;
import org.elasticsearch.http.HttpServerTransport;
import org.elasticsearch.node.InternalSettingsPreparer;
import org.elasticsearch.node.Node;
import org.elasticsearch.transport.Netty4Plugin;

/** A node of Elasticsearch with its data in the given directory. Prints its port, and exits when stdin closes. */
public class Server extends Node {
  Server(Settings settings) {
    super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "test"), List.of(Netty4Plugin.class), false);
  }

  public static void main(String[] args) throws Exception {
    var settings = Settings.builder()
        .put("path.home", args[0])
        .put("network.host", "127.0.0.1")
        .put("http.port", "0")
        .put("transport.port", "0")
        .put("discovery.type", "single-node")
        .put("cluster.routing.allocation.disk.threshold_enabled", false);
    for (int i = 1; i < args.length; i += 2) settings.put(args[i], args[i + 1]);
    try (var server = new Server(settings.build())) {
      server.start();
      System.out.println(server.injector().getInstance(HttpServerTransport.class).boundAddress().publishAddress().getPort());
      System.in.transferTo(System.err);
    }
  }
}
