// SPDX-License-Identifier: Apache-2.0

import chxa.client.RowBinary;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.function.BiConsumer;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;

/** A row of one of sink_lab.py's tables, in the form that each sink takes. The id decides all its values. */
public final class Event {
    private static final String[] WIDE = ("at received id user_id session_id product_id quantity duration_ms status "
        + "kind country device browser currency campaign url referrer title trace amount latitude longitude is_new "
        + "tags properties").split(" ");
    private static final String[] NARROW = "at id user_id kind country url amount".split(" ");
    private static final Instant DAY = Instant.parse("2026-01-01T00:00:00Z");
    private static final String[] WORDS = "view click cart order search share login scroll".split(" ");

    private final String[] names;
    private final Object[] values;

    Event(long id, boolean isNarrow) {
        SplittableRandom random = new SplittableRandom(id);
        Instant at = DAY.plusMillis(id % 80_000_000);
        int product = random.nextInt(100_000);
        names = isNarrow ? NARROW : WIDE;
        values = isNarrow ? new Object[] {
            at, id, random.nextLong(1_000_000), word(random), word(random), "https://shop.example/products/" + product,
            BigDecimal.valueOf(random.nextInt(100_000), 2),
        } : new Object[] {
            at, at.plusMillis(random.nextInt(5000)), id, random.nextLong(1_000_000), random.nextLong(), product,
            1 + random.nextInt(5), random.nextInt(60_000), 200,
            word(random), word(random), word(random), word(random), word(random), word(random),
            "https://shop.example/products/" + product, "https://search.example/?q=" + word(random),
            "Product number " + product, Long.toHexString(random.nextLong()),
            BigDecimal.valueOf(random.nextInt(100_000), 2), random.nextDouble(-90, 90), random.nextDouble(-180, 180),
            random.nextBoolean(), List.of(word(random), word(random), word(random)),
            Map.of("source", word(random), "medium", word(random), "theme", word(random), "plan", word(random)),
        };
    }

    private static String word(SplittableRandom random) {
        return WORDS[random.nextInt(WORDS.length)];
    }

    void byName(BiConsumer<String, Object> put) {
        for (int i = 0; i < values.length; i++) {
            put.accept(names[i], values[i]);
        }
    }

    void byPosition(RowBinary row) {
        for (Object value : values) {
            if (value instanceof String) {
                row.string((String) value);
            } else if (value instanceof Integer) {
                row.int32((Integer) value);
            } else if (value instanceof Long) {
                row.int64((Long) value);
            } else if (value instanceof Double) {
                row.float64((Double) value);
            } else if (value instanceof Instant) {
                row.dateTime64((Instant) value, 3);
            } else if (value instanceof BigDecimal) {
                row.decimal((BigDecimal) value, 18, 2);
            } else if (value instanceof Boolean) {
                row.bool((Boolean) value);
            } else if (value instanceof List) {
                row.size(((List<?>) value).size());
                ((List<?>) value).forEach(tag -> row.string((String) tag));
            } else {
                row.size(((Map<?, ?>) value).size());
                ((Map<?, ?>) value).forEach((key, entry) -> row.string((String) key).string((String) entry));
            }
        }
    }

    /** As a format of Flink's SQL would read it. */
    RowData forSql() {
        GenericRowData row = new GenericRowData(values.length);
        for (int i = 0; i < values.length; i++) {
            row.setField(i, internal(values[i]));
        }
        return row;
    }

    private static Object internal(Object value) {
        if (value instanceof String) {
            return StringData.fromString((String) value);
        } else if (value instanceof Instant) {
            return TimestampData.fromInstant((Instant) value);
        } else if (value instanceof BigDecimal) {
            return DecimalData.fromBigDecimal((BigDecimal) value, 18, 2);
        } else if (value instanceof Number || value instanceof Boolean) {
            return value;
        } else if (value instanceof List) {
            return new GenericArrayData(((List<?>) value).stream().map(Event::internal).toArray());
        }
        Map<Object, Object> map = new HashMap<>();
        ((Map<?, ?>) value).forEach((key, entry) -> map.put(internal(key), internal(entry)));
        return new GenericMapData(map);
    }

    RowType sqlType() {
        DataType text = DataTypes.STRING();
        Map<Class<?>, DataType> scalars = Map.of(String.class, text, Integer.class, DataTypes.INT(),
            Long.class, DataTypes.BIGINT(), Double.class, DataTypes.DOUBLE(), Boolean.class, DataTypes.BOOLEAN(),
            Instant.class, DataTypes.TIMESTAMP_LTZ(3), BigDecimal.class, DataTypes.DECIMAL(18, 2));
        return RowType.of(false, List.of(values).stream()
            .map(value -> value instanceof List ? DataTypes.ARRAY(text)
                : value instanceof Map ? DataTypes.MAP(text, text) : scalars.get(value.getClass()))
            .map(type -> type.notNull().getLogicalType()).toArray(LogicalType[]::new), names);
    }
}
