// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Json;
import org.apache.kafka.connect.sink.SinkRecord;

/** Where a partition continues. It is the meta of a commit: {@code {"next": 42, "timestamp": 1718000000123}}. */
final class Position {
    static final Position NONE = new Position(-1, null);

    /** The offset of the next record to read; -1: the consumer group decides. */
    final long next;
    /** That of the record before it, by which we recognize the topic; null: not known. */
    final Long timestamp;

    Position(long next, Long timestamp) {
        this.next = next;
        this.timestamp = timestamp;
    }

    static Position after(SinkRecord record) {
        return new Position(record.originalKafkaOffset() + 1, record.timestamp());
    }

    static Position of(Json meta) {
        if (meta.get("next") == null) {
            return NONE;
        }
        return new Position(meta.number("next"), meta.get("timestamp") == null ? null : meta.number("timestamp"));
    }

    boolean exists() {
        return next >= 0;
    }

    String meta() {
        String more = timestamp == null ? "" : ", \"timestamp\": " + timestamp;
        return exists() ? "{\"next\": " + next + more + "}" : "{}";
    }
}
