import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.SchemaCompatibility.SchemaCompatibilityType;

/** For each line with a reader's and a writer's schema: whether Apache Avro calls them compatible, and its text of the first. */
class AvroVerdicts {
  public static void main(String[] arguments) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(System.in));
    var results = new StringBuilder();
    for (var line = lines.readLine(); line != null; line = lines.readLine()) {
      var schemas = line.split("\t");
      var reader = new Schema.Parser().parse(schemas[0]);
      var writer = new Schema.Parser().parse(schemas[1]);
      results.append(verdict(reader, writer)).append('\t').append(reader).append('\n');
    }
    System.out.print(results);
  }

  static boolean verdict(Schema reader, Schema writer) {
    try {
      var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer);
      return result.getType() == SchemaCompatibilityType.COMPATIBLE;
    } catch (RuntimeException ambiguous) {
      return false;
    }
  }
}
