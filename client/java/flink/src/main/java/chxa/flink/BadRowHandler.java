// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.io.IOException;
import java.io.Serializable;

/**
 * Hears of each record that is left out because its values do not fit, or because ClickHouse refuses it.
 *
 * @param <T> the records of the stream
 */
@FunctionalInterface
public interface BadRowHandler<T> extends Serializable {
    /**
     * Called in the task's thread, before the record's checkpoint. After a restart it may hear of a record again. If it
     * throws, the job fails.
     */
    void handle(T record, Exception reason) throws IOException;
}
