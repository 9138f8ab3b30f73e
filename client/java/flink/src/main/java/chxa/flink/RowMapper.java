// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.io.Serializable;
import java.util.Map;

/**
 * Gives the values of a record by the names of their columns: {@code (event, row) -> row.put("id", event.id)}.
 * A column gets what a direct INSERT of that value as JSON would store.
 *
 * @param <T> the records of the stream
 */
@FunctionalInterface
public interface RowMapper<T> extends Serializable {
    /**
     * Fills an empty row. A column that is left out gets its default.
     *
     * <p>Values are null, booleans, numbers, strings, bytes, UUIDs, the classes of {@code java.time}, and arrays, lists
     * and maps of them.
     */
    void map(T record, Map<String, Object> row);
}
