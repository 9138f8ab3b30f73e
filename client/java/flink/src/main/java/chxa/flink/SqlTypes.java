// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ClickHouseType;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.RowType;

/** Which types of Flink's SQL fit into which of ClickHouse. */
final class SqlTypes {
    private static final Map<LogicalTypeRoot, Integer> BITS = Map.of(LogicalTypeRoot.TINYINT, 8,
        LogicalTypeRoot.SMALLINT, 16, LogicalTypeRoot.INTEGER, 32, LogicalTypeRoot.BIGINT, 64);

    private SqlTypes() {
    }

    static boolean isNullable(ClickHouseType column) {
        return List.of("Nullable", "Variant", "Dynamic").contains(column.name());
    }

    /** ClickHouse finds the types within such a value by itself. */
    static boolean takesAnything(ClickHouseType column) {
        return List.of("Variant", "Dynamic", "JSON").contains(column.name());
    }

    /** By its name, for Flink 1.20 lacks the constant. */
    static boolean isVariant(LogicalType type) {
        return type.getTypeRoot().name().equals("VARIANT");
    }

    /**
     * Whether the column can hold every value, apart from NULL and from the types within this one. Unsigned columns
     * also take the next larger type of Flink, which has no unsigned ones; a value that does not fit is then a bad row.
     */
    static boolean fits(LogicalType type, ClickHouseType column) {
        boolean isText = type.is(LogicalTypeFamily.CHARACTER_STRING);
        boolean isString = isText || type.is(LogicalTypeFamily.BINARY_STRING);
        switch (column.name()) {
        case "Bool":
            return type.is(LogicalTypeRoot.BOOLEAN);
        case "BFloat16":
        case "Float32":
            return type.is(LogicalTypeRoot.FLOAT);
        case "Float64":
            return type.is(LogicalTypeFamily.APPROXIMATE_NUMERIC);
        case "Decimal":
            return type.is(LogicalTypeRoot.DECIMAL)
                && fitsDecimal((DecimalType) type, column.number(0), column.number(1));
        case "String":
            return isString || isVariant(type);
        case "FixedString":
            return isString;
        case "JSON":
            return isString || isVariant(type) || type.isAnyOf(LogicalTypeRoot.ROW, LogicalTypeRoot.MAP);
        case "Variant":
        case "Dynamic":
            return isString || isVariant(type) || type.isAnyOf(LogicalTypeFamily.NUMERIC, LogicalTypeFamily.DATETIME)
                || type.isAnyOf(LogicalTypeRoot.BOOLEAN, LogicalTypeRoot.ARRAY, LogicalTypeRoot.MAP,
                    LogicalTypeRoot.ROW);
        case "UUID":
        case "IPv4":
        case "IPv6":
        case "Enum8":
        case "Enum16":
            return isText;
        case "Date":
        case "Date32":
            return type.is(LogicalTypeRoot.DATE);
        case "DateTime":
        case "DateTime64":
            return type.isAnyOf(LogicalTypeRoot.TIMESTAMP_WITHOUT_TIME_ZONE,
                LogicalTypeRoot.TIMESTAMP_WITH_LOCAL_TIME_ZONE);
        case "Time":
        case "Time64":
            return type.is(LogicalTypeRoot.TIME_WITHOUT_TIME_ZONE);
        case "Array":
        case "QBit":
            return type.is(LogicalTypeRoot.ARRAY);
        case "Map":
            return type.is(LogicalTypeRoot.MAP);
        case "Tuple":
            return type.is(LogicalTypeRoot.ROW) && fieldsFor(column, (RowType) type) != null;
        default:
            return column.name().matches("U?Int[0-9]+") && fitsInteger(type, column.name());
        }
    }

    private static boolean fitsDecimal(DecimalType type, int precision, int scale) {
        return type.getScale() <= scale && type.getPrecision() - type.getScale() <= precision - scale;
    }

    private static boolean fitsInteger(LogicalType type, String column) {
        if (type.is(LogicalTypeRoot.BOOLEAN)) { // ClickHouse had no Bool before 21.12
            return column.equals("UInt8");
        }
        int bits = Integer.parseInt(column.replaceAll("[^0-9]", ""));
        if (type.is(LogicalTypeRoot.DECIMAL)) {
            return ((DecimalType) type).getScale() == 0 && bits >= 64;
        }
        return BITS.getOrDefault(type.getTypeRoot(), Integer.MAX_VALUE) <= (column.startsWith("U") ? 2 * bits : bits);
    }

    /**
     * For each field of the tuple, the field of the row that fills it: by their names if both have the same ones, and
     * otherwise by their places. Null if they differ in number, or if a name that both have would then get another
     * field's value.
     */
    static int[] fieldsFor(ClickHouseType tuple, RowType row) {
        int n = row.getFieldCount();
        if (n != tuple.types().size()) {
            return null;
        }
        int[] named = tuple.fieldNames().stream().mapToInt(name -> indexOf(row.getFieldNames(), name)).toArray();
        if (IntStream.of(named).filter(field -> field >= 0).distinct().count() == n) {
            return named;
        }
        return IntStream.range(0, n).allMatch(i -> named[i] < 0 || named[i] == i) ? IntStream.range(0, n).toArray()
                                                                                  : null;
    }

    /** In the same case if it is there so, or else in any. */
    private static int indexOf(List<String> names, String name) {
        if (name == null || names.contains(name)) {
            return name == null ? -1 : names.indexOf(name);
        }
        return names.stream().map(other -> other.toLowerCase(Locale.ROOT)).collect(Collectors.toList())
            .indexOf(name.toLowerCase(Locale.ROOT));
    }

    /** The column as a line of Flink's CREATE TABLE. */
    static String definition(Map.Entry<String, ClickHouseType> column) {
        String type = flinkType(column.getValue());
        return type == null
            ? "-- " + column.getKey() + " is " + column.getValue() + ", which cannot be written from here"
            : "`" + column.getKey() + "` " + type + (isNullable(column.getValue()) ? "" : " NOT NULL");
    }

    /** The Flink type that holds all of a column's values, as SQL; null if there is none. */
    private static String flinkType(ClickHouseType type) {
        List<String> inner = new ArrayList<>();
        for (ClickHouseType argument : type.types()) {
            inner.add(flinkType(argument));
        }
        if (inner.contains(null)) {
            return null;
        }
        switch (type.name()) {
        case "Nullable":
            return inner.get(0);
        case "Variant":
            return inner.contains("STRING") ? "STRING" : inner.get(0);
        case "Bool":
            return "BOOLEAN";
        case "Int8":
            return "TINYINT";
        case "Int16":
        case "UInt8":
            return "SMALLINT";
        case "Int32":
        case "UInt16":
            return "INT";
        case "Int64":
        case "UInt32":
            return "BIGINT";
        case "UInt64":
            return "DECIMAL(20, 0)";
        case "Int128":
        case "Int256":
        case "UInt128":
        case "UInt256":
            return "DECIMAL(38, 0)";
        case "BFloat16":
        case "Float32":
            return "FLOAT";
        case "Float64":
            return "DOUBLE";
        case "Decimal":
            return "DECIMAL(" + Math.min(38, type.number(0)) + ", " + Math.min(38, type.number(1)) + ")";
        case "String":
        case "FixedString":
        case "JSON":
        case "Dynamic":
        case "UUID":
        case "IPv4":
        case "IPv6":
        case "Enum8":
        case "Enum16":
            return "STRING";
        case "Date":
        case "Date32":
            return "DATE";
        case "DateTime":
            return "TIMESTAMP(0)";
        case "DateTime64":
            return "TIMESTAMP(" + type.number(0) + ")";
        case "Time":
            return "TIME";
        case "Time64":
            return "TIME(" + Math.min(3, type.number(0)) + ")";
        case "Array":
        case "QBit":
            return "ARRAY<" + inner.get(0) + ">";
        case "Map":
            return "MAP<" + inner.get(0) + ", " + inner.get(1) + ">";
        case "Tuple":
            List<String> fields = new ArrayList<>();
            for (int i = 0; i < inner.size(); i++) {
                fields.add("`" + (type.fieldNames().get(i) == null ? "f" + i : type.fieldNames().get(i)) + "` "
                    + inner.get(i));
            }
            return "ROW<" + String.join(", ", fields) + ">";
        default:
            return null;
        }
    }
}
