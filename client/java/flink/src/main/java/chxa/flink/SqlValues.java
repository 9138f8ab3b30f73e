// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ClickHouseType;
import chxa.client.JsonRow;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.types.variant.Variant;

/** Turns values of Flink's internal form into those that {@link JsonRow} takes. It parses nothing: ClickHouse does. */
final class SqlValues {
    private static final ClickHouseType ANY = ClickHouseType.parse("Dynamic");

    private final boolean nullIsDefault;

    /**
     * @param nullIsDefault whether a NULL becomes the default where ClickHouse has no NULL; otherwise it is an error
     */
    SqlValues(boolean nullIsDefault) {
        this.nullIsDefault = nullIsDefault;
    }

    /** The conversion for a column; null if the type does not fit into it. */
    UnaryOperator<Object> of(ClickHouseType column, LogicalType type) {
        UnaryOperator<Object> present = notNull(column.name().equals("Nullable") ? column.types().get(0) : column,
            type);
        boolean takesNull = takesNull(column);
        return present == null ? null : value -> {
            if (value == null && !takesNull) {
                throw new IllegalArgumentException(
                    "a NULL for ClickHouse's type " + column.name() + ", which is not Nullable");
            }
            return value == null ? null : present.apply(value);
        };
    }

    boolean takesNull(ClickHouseType column) {
        return nullIsDefault || SqlTypes.isNullable(column);
    }

    private UnaryOperator<Object> notNull(ClickHouseType column, LogicalType type) {
        if (!SqlTypes.fits(type, column)) {
            return null;
        }
        switch (type.getTypeRoot()) {
        case CHAR:
        case VARCHAR:
            return value -> ((StringData) value).toBytes();
        case DECIMAL:
            return value -> ((DecimalData) value).toBigDecimal();
        case DATE:
            return value -> LocalDate.ofEpochDay((Integer) value);
        case TIME_WITHOUT_TIME_ZONE:
            return value -> LocalTime.ofNanoOfDay((Integer) value * 1_000_000L);
        case TIMESTAMP_WITHOUT_TIME_ZONE:
            return value -> ((TimestampData) value).toLocalDateTime();
        case TIMESTAMP_WITH_LOCAL_TIME_ZONE:
            return value -> ((TimestampData) value).toInstant();
        case ARRAY:
            return array(inner(column, 0), type.getChildren().get(0));
        case MAP:
            return map(column, type);
        case ROW:
            return row(column, (RowType) type);
        default:
            return SqlTypes.isVariant(type) ? Variants.of(column) : value -> value;
        }
    }

    private static ClickHouseType inner(ClickHouseType column, int i) {
        return SqlTypes.takesAnything(column) ? ANY : column.types().get(i);
    }

    private UnaryOperator<Object> array(ClickHouseType element, LogicalType type) {
        UnaryOperator<Object> convert = of(element, type);
        ArrayData.ElementGetter getter = ArrayData.createElementGetter(type.copy(true));
        return convert == null ? null : value -> {
            ArrayData array = (ArrayData) value;
            List<Object> list = new ArrayList<>(array.size());
            for (int i = 0; i < array.size(); i++) {
                list.add(convert.apply(getter.getElementOrNull(array, i)));
            }
            return list;
        };
    }

    private UnaryOperator<Object> map(ClickHouseType column, LogicalType type) {
        LogicalType keyType = type.getChildren().get(0);
        LogicalType valueType = type.getChildren().get(1);
        boolean keysAreNames = SqlTypes.takesAnything(column);
        if (keysAreNames && !keyType.isAnyOf(LogicalTypeFamily.CHARACTER_STRING, LogicalTypeFamily.EXACT_NUMERIC)) {
            return null;
        }
        UnaryOperator<Object> keys = keysAreNames ? String::valueOf : of(column.types().get(0), keyType);
        UnaryOperator<Object> values = of(inner(column, 1), valueType);
        ArrayData.ElementGetter keyGetter = ArrayData.createElementGetter(keyType.copy(true));
        ArrayData.ElementGetter valueGetter = ArrayData.createElementGetter(valueType.copy(true));
        return keys == null || values == null ? null : value -> {
            ArrayData keyArray = ((MapData) value).keyArray();
            ArrayData valueArray = ((MapData) value).valueArray();
            Map<Object, Object> map = new LinkedHashMap<>();
            for (int i = 0; i < keyArray.size(); i++) {
                Object key = keyGetter.getElementOrNull(keyArray, i);
                if (key == null) {
                    throw new IllegalArgumentException("a NULL as the key of a map");
                }
                map.put(keys.apply(key), values.apply(valueGetter.getElementOrNull(valueArray, i)));
            }
            return map;
        };
    }

    /** In the tuple's order, and with its names. */
    private UnaryOperator<Object> row(ClickHouseType column, RowType type) {
        boolean isTuple = !SqlTypes.takesAnything(column);
        int n = type.getFieldCount();
        int[] from = isTuple ? SqlTypes.fieldsFor(column, type) : null;
        String[] names = new String[n];
        RowData.FieldGetter[] getters = new RowData.FieldGetter[n];
        List<UnaryOperator<Object>> converts = new ArrayList<>();
        for (int i = 0; i < n; i++) {
            int field = isTuple ? from[i] : i;
            names[i] = isTuple && column.fieldNames().get(i) != null ? column.fieldNames().get(i)
                                                                     : type.getFieldNames().get(field);
            getters[i] = RowData.createFieldGetter(type.getTypeAt(field).copy(true), field);
            converts.add(of(inner(column, i), type.getTypeAt(field)));
        }
        return converts.contains(null) ? null : value -> {
            JsonRow.Fields fields = new JsonRow.Fields();
            for (int i = 0; i < n; i++) {
                fields.put(names[i], converts.get(i).apply(getters[i].getFieldOrNull((RowData) value)));
            }
            return fields;
        };
    }

    /** A class of its own, for Flink 1.20 has no VARIANT and must never load it. */
    private static final class Variants {
        static UnaryOperator<Object> of(ClickHouseType column) {
            boolean asText = column.name().equals("String");
            return value -> asText ? ((Variant) value).toJson() : new JsonRow.Verbatim(((Variant) value).toJson());
        }
    }
}
