// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.Batch;
import chxa.client.Insert;
import chxa.client.TableSchema;
import java.io.IOException;
import java.io.Serializable;
import java.util.Set;
import org.apache.flink.api.common.serialization.SerializationSchema;

/**
 * How the records of a sink become rows, for the table as it is at the moment.
 *
 * @param <T> the records of the stream
 */
interface TableEncoder<T> extends Serializable {
    /**
     * Encodes for one state of the table.
     *
     * @param <T> the records of the stream
     */
    interface Bound<T> {
        Insert insert();

        /**
         * Adds the record's row, or nothing if it throws.
         *
         * @param version for the sink's version column, if it has one
         * @throws IllegalArgumentException or ArithmeticException if a value of this record does not fit
         */
        void add(T record, long version, Batch<T> batch, T tag) throws IOException;

        /** The names whose values were left out since the last call, because they have no column. */
        default Set<String> takeSkippedNames() {
            return Set.of();
        }
    }

    /** Called once in each subtask. */
    default void open(SerializationSchema.InitializationContext context) throws Exception {
    }

    /**
     * Called at the start, and again when the table has changed.
     *
     * @param table null if it cannot be read, and {@link #needsTable} is false
     * @throws IllegalArgumentException if the records do not fit this table
     */
    Bound<T> bind(TableSchema table, ChxaSink.Builder<T> options);

    default boolean needsTable() {
        return true;
    }
}
