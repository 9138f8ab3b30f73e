// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.SqlType;
import chxa.client.SqlType.Kind;
import java.nio.charset.StandardCharsets;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.data.binary.BinaryStringData;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.types.variant.Variant;

/** Tells {@link SqlType} how to read values of Flink's internal form. */
final class SqlValues {
    /** Flink has these as the Java values that they are. */
    private static final Map<LogicalTypeRoot, Kind> PLAIN = Map.of(LogicalTypeRoot.BOOLEAN, Kind.BOOLEAN,
        LogicalTypeRoot.TINYINT, Kind.TINYINT, LogicalTypeRoot.SMALLINT, Kind.SMALLINT,
        LogicalTypeRoot.INTEGER, Kind.INT, LogicalTypeRoot.BIGINT, Kind.BIGINT, LogicalTypeRoot.FLOAT, Kind.FLOAT,
        LogicalTypeRoot.DOUBLE, Kind.DOUBLE, LogicalTypeRoot.BINARY, Kind.BYTES, LogicalTypeRoot.VARBINARY, Kind.BYTES);

    private SqlValues() {
    }

    static SqlType of(LogicalType type) {
        List<LogicalType> inner = type.getChildren();
        switch (type.getTypeRoot()) {
        case CHAR:
        case VARCHAR:
            return SqlType.scalar(Kind.TEXT, value -> utf8((StringData) value));
        case DECIMAL:
            return SqlType.decimal(((DecimalType) type).getPrecision(), ((DecimalType) type).getScale(),
                value -> ((DecimalData) value).toBigDecimal());
        case DATE:
            return SqlType.scalar(Kind.DATE, value -> LocalDate.ofEpochDay((Integer) value));
        case TIME_WITHOUT_TIME_ZONE:
            return SqlType.scalar(Kind.TIME, value -> LocalTime.ofNanoOfDay((Integer) value * 1_000_000L));
        case TIMESTAMP_WITHOUT_TIME_ZONE:
            return SqlType.scalar(Kind.TIMESTAMP, value -> ((TimestampData) value).toLocalDateTime());
        case TIMESTAMP_WITH_LOCAL_TIME_ZONE:
            return SqlType.scalar(Kind.TIMESTAMP, value -> ((TimestampData) value).toInstant());
        case ARRAY:
            return SqlType.array(of(inner.get(0)), elements(inner.get(0), value -> (ArrayData) value));
        case MAP:
            return SqlType.map(of(inner.get(0)), elements(inner.get(0), value -> ((MapData) value).keyArray()),
                of(inner.get(1)), elements(inner.get(1), value -> ((MapData) value).valueArray()));
        case ROW:
            return row((RowType) type);
        default:
            // By its name, for Flink 1.20 lacks the constant.
            return type.getTypeRoot().name().equals("VARIANT") ? Variants.type()
                : SqlType.scalar(PLAIN.getOrDefault(type.getTypeRoot(), Kind.OTHER), value -> value);
        }
    }

    /** For a text that is only a String so far, Flink would make the same bytes, but slowly, and keep a copy. */
    private static byte[] utf8(StringData text) {
        boolean lacksBytes = text instanceof BinaryStringData && ((BinaryStringData) text).getBinarySection() == null;
        return lacksBytes ? text.toString().getBytes(StandardCharsets.UTF_8) : text.toBytes();
    }

    private static Function<Object, List<?>> elements(LogicalType type, Function<Object, ArrayData> arrayOf) {
        ArrayData.ElementGetter getter = ArrayData.createElementGetter(type.copy(true));
        return value -> {
            ArrayData array = arrayOf.apply(value);
            List<Object> list = new ArrayList<>(array.size());
            for (int i = 0; i < array.size(); i++) {
                list.add(getter.getElementOrNull(array, i));
            }
            return list;
        };
    }

    private static SqlType row(RowType type) {
        List<SqlType> fields = new ArrayList<>();
        List<UnaryOperator<Object>> getters = new ArrayList<>();
        for (int i = 0; i < type.getFieldCount(); i++) {
            RowData.FieldGetter getter = RowData.createFieldGetter(type.getTypeAt(i).copy(true), i);
            fields.add(of(type.getTypeAt(i)));
            getters.add(value -> getter.getFieldOrNull((RowData) value));
        }
        return SqlType.row(type.getFieldNames(), fields, getters).orWithMoreFields();
    }

    /** A class of its own, for Flink 1.20 has no VARIANT and must never load it. */
    private static final class Variants {
        static SqlType type() {
            return SqlType.scalar(Kind.VARIANT, value -> ((Variant) value).toJson());
        }
    }
}
