// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Batch;
import java.nio.ByteBuffer;
import java.util.Collection;
import java.util.Map;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.sink.SinkRecord;

/**
 * Estimates the heap that a record takes until it is committed. Its content is there three times: as the bytes from
 * Kafka, which the worker keeps for the dead letter queue, as objects, and as a row.
 */
final class HeapSize {
    /** With its stack trace. */
    static final int EXCEPTION = 2000;
    private static final int RECORD = 400;
    private static final int OBJECT = 40;
    /** JSON with a schema spells the schema out in every record. */
    private static final int SCHEMA_OF_FIELD = 80;
    private static final int COPIES = 3;

    private HeapSize() {
    }

    static long of(SinkRecord record) {
        return RECORD + ofValue(record.key()) + ofValue(record.value());
    }

    /** A batch grows by half, so on average it has a quarter to spare. */
    static long of(Batch<?> batch) {
        return batch.bytes() * 5L / 4 + (long) batch.rows() * Long.BYTES;
    }

    private static long ofValue(Object value) {
        long size = OBJECT;
        if (value instanceof String) {
            size += (long) COPIES * ((String) value).length();
        } else if (value instanceof Map) {
            for (Map.Entry<?, ?> entry : ((Map<?, ?>) value).entrySet()) {
                size += ofValue(entry.getKey()) + ofValue(entry.getValue());
            }
        } else if (value instanceof Struct) {
            for (Field field : ((Struct) value).schema().fields()) {
                size += SCHEMA_OF_FIELD + ofValue(((Struct) value).get(field));
            }
        } else if (value instanceof Collection) {
            for (Object element : (Collection<?>) value) {
                size += ofValue(element);
            }
        } else if (value instanceof byte[]) {
            size += (long) COPIES * ((byte[]) value).length;
        } else if (value instanceof ByteBuffer) {
            size += (long) COPIES * ((ByteBuffer) value).remaining();
        }
        return size;
    }
}
