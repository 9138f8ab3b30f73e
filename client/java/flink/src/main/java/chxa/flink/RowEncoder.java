// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.RowBinary;
import java.io.IOException;
import java.io.Serializable;
import org.apache.flink.api.common.serialization.SerializationSchema;

/** Turns a record of the stream into a row of ClickHouse: {@code (event, row) -> row.int64(event.id).string(event.name)}. */
@FunctionalInterface
public interface RowEncoder<T> extends Serializable {
    /** Called once before the first record, in each subtask. */
    default void open(SerializationSchema.InitializationContext context) throws Exception {
    }

    /**
     * Encodes the values of all columns, in the order in which the sink names them.
     *
     * <p>If it throws, nothing of this record is written, and the job fails. A sink that skips bad rows goes on after an
     * IllegalArgumentException or an ArithmeticException.
     */
    void encode(T record, RowBinary row) throws IOException;
}
