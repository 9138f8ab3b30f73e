// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ClickHouseType;
import chxa.client.SqlType;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** The types of Flink's SQL that a message suggests for ClickHouse's columns. */
final class SqlTypes {
    private SqlTypes() {
    }

    /** The column as a line of Flink's CREATE TABLE. */
    static String definition(Map.Entry<String, ClickHouseType> column) {
        String type = flinkType(column.getValue());
        return type == null
            ? "-- " + column.getKey() + " is " + column.getValue() + ", which cannot be written from here"
            : "`" + column.getKey() + "` " + type + (SqlType.isNullable(column.getValue()) ? "" : " NOT NULL");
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
