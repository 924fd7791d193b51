package upstream;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.metadata.MetadataRecordSerde;

/** Replays a minikafka node's metadata log with Kafka's classes. */
final class MetadataReader {
    private final Path directory;
    private MetadataImage image = MetadataImage.EMPTY;

    MetadataReader(Path logDirectory) {
        directory = logDirectory.resolve("__cluster_metadata-0");
    }

    /** Returns the image that includes the record at an offset, or a later image if one has been read before. */
    synchronized MetadataImage imageAt(long offset) throws IOException {
        if (offset <= image.offset()) return image;
        MetadataDelta delta = new MetadataDelta.Builder().setImage(image).build();
        for (MemoryRecords segment : segments()) {
            for (var batch : segment.batches()) {
                if (batch.isControlBatch() || batch.lastOffset() <= image.offset()) continue;
                for (var record : batch) {
                    if (record.offset() > image.offset() && record.offset() <= offset) replay(record.value(), delta);
                }
            }
        }
        image = delta.apply(new MetadataProvenance(offset, 0, 0, true));
        return image;
    }

    private List<MemoryRecords> segments() throws IOException {
        List<MemoryRecords> segments = new ArrayList<>();
        try (var files = Files.list(directory)) {
            for (Path file : files.filter(each -> each.toString().endsWith(".log")).sorted().toList()) {
                segments.add(MemoryRecords.readableRecords(ByteBuffer.wrap(Files.readAllBytes(file))));
            }
        }
        return segments;
    }

    private static void replay(ByteBuffer value, MetadataDelta delta) {
        var message = MetadataRecordSerde.INSTANCE.read(new ByteBufferAccessor(value), value.remaining()).message();
        // In Kafka, the loader consumes the markers of metadata transactions before a delta sees them.
        if (!message.getClass().getName().endsWith("TransactionRecord")) delta.replay(message);
    }
}
