import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Reads lines with two schemas, separated by a tab. For each line, it prints both schemas and whether
 * the first can read the second and the second the first. "invalid" stands for a refused schema.
 */
public class AvroOracle {
    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var output = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        for (String line; (line = input.readLine()) != null; ) {
            String[] texts = line.split("\t");
            Schema first = parse(texts[0]);
            Schema second = parse(texts[1]);
            output.println(String.join(
                "\t", print(first), print(second), canRead(first, second), canRead(second, first)));
        }
        output.flush();
    }

    static Schema parse(String text) {
        try {
            return new Schema.Parser().parse(text);
        } catch (RuntimeException error) {
            return null;
        }
    }

    static String print(Schema schema) {
        return schema == null ? "invalid" : schema.toString();
    }

    static String canRead(Schema reader, Schema writer) {
        if (reader == null || writer == null) {
            return "invalid";
        }
        try {
            return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType().name();
        } catch (AvroRuntimeException error) {
            // The checker has no verdict if a field's name and its alias both match a written field.
            return "ambiguous";
        }
    }
}
