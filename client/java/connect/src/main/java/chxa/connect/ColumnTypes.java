// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.data.Timestamp;

/** The type of a new field's column. It is the one that ClickHouse's own sink chooses. */
final class ColumnTypes {
    private static final int DECIMAL_DIGITS = 38;
    private static final Map<String, String> LOGICAL = Map.of(
        Date.LOGICAL_NAME, "Date32", Time.LOGICAL_NAME, "Int64", Timestamp.LOGICAL_NAME, "DateTime64(3)");
    private static final Map<Schema.Type, String> PLAIN = Map.of(
        Schema.Type.INT8, "Int8", Schema.Type.INT16, "Int16", Schema.Type.INT32, "Int32", Schema.Type.INT64, "Int64",
        Schema.Type.FLOAT32, "Float32", Schema.Type.FLOAT64, "Float64", Schema.Type.BOOLEAN, "Bool",
        Schema.Type.STRING, "String", Schema.Type.BYTES, "String");

    private final boolean structsAreJson;

    ColumnTypes(boolean structsAreJson) {
        this.structsAreJson = structsAreJson;
    }

    /** Nullable wherever ClickHouse allows it, because older rows lack the field. Null: there is no such type. */
    String of(Schema schema) {
        String type = bare(schema);
        return type == null || type.matches("(Array|Map|Variant)\\(.*") ? type : "Nullable(" + type + ")";
    }

    private String bare(Schema schema) {
        String name = String.valueOf(schema.name());
        if (name.equals(Decimal.LOGICAL_NAME)) {
            String scale = schema.parameters() == null ? "0" : schema.parameters().getOrDefault("scale", "0");
            return scale.matches("\\d\\d?") && Integer.parseInt(scale) <= DECIMAL_DIGITS
                ? "Decimal(" + DECIMAL_DIGITS + ", " + scale + ")" : null;
        }
        switch (schema.type()) {
        case ARRAY:
            String element = of(schema.valueSchema());
            return element == null ? null : "Array(" + element + ")";
        case MAP:
            String key = PLAIN.containsKey(schema.keySchema().type()) ? bare(schema.keySchema()) : null;
            String value = of(schema.valueSchema());
            return key == null || value == null ? null : "Map(" + key + ", " + value + ")";
        case STRUCT:
            // Debezium's decimal is a struct, and becomes a number.
            return Values.isUnion(schema) ? union(schema)
                : structsAreJson && !name.equals("io.debezium.data.VariableScaleDecimal") ? "JSON" : null;
        default:
            return LOGICAL.getOrDefault(name, PLAIN.get(schema.type()));
        }
    }

    private String union(Schema schema) {
        Set<String> types = new LinkedHashSet<>();
        for (Field branch : schema.fields()) {
            types.add(bare(branch.schema()));
        }
        if (types.contains(null)) {
            return null;
        }
        // ClickHouse refuses a Variant with two kinds of numbers, or of dates.
        if (types.isEmpty() || count(types, "(Int|Float).*") > 1 || count(types, "Date.*") > 1) {
            return "String";
        }
        return types.size() == 1 ? types.iterator().next() : "Variant(" + String.join(", ", types) + ")";
    }

    private static long count(Set<String> types, String kind) {
        return types.stream().filter(type -> type.matches(kind)).count();
    }
}
