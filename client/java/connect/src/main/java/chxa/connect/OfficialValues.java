// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ClickHouseType;
import java.math.BigInteger;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import org.apache.kafka.connect.data.Schema;

/** Values with a schema that ClickHouse's own sink stores, and a direct INSERT refuses. */
final class OfficialValues {
    private OfficialValues() {
    }

    /** The value that means the same here; or the given one. It has passed {@link LogicalTypes}. */
    static Object read(Schema schema, Object value, ClickHouseType type) {
        if (value instanceof Long && (Long) value < 0 && type.name().equals("UInt64") && schema.name() == null) {
            return new BigInteger(Long.toUnsignedString((Long) value)); // Java has no unsigned numbers
        }
        if (!type.name().startsWith("DateTime")) {
            return value;
        }
        if (value instanceof LocalTime) {
            return ((LocalTime) value).atDate(LocalDate.EPOCH).toInstant(ZoneOffset.UTC);
        }
        return value instanceof String && ((String) value).endsWith("]") ? ZonedDateTime.parse((String) value) : value;
    }
}
