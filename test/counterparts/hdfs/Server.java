import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hdfs.MiniDFSCluster;

/** HDFS with one name node and one data node, with its data in the given directory. Prints the port of WebHDFS, and exits when stdin closes. */
public class Server {
  public static void main(String[] args) throws Exception {
    var settings = new Configuration();
    settings.set("hdfs.minidfs.basedir", args[0]);
    try (var cluster = new MiniDFSCluster.Builder(settings).numDataNodes(1).build()) {
      cluster.waitActive();
      System.out.println(cluster.getNameNode().getHttpAddress().getPort());
      System.in.transferTo(System.err);
    }
  }
}
