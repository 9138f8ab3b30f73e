// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ClickHouseType;
import java.util.List;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;

/**
 * The cast to advise for a field that does not fit its column. It changes only the parts that do not fit.
 *
 * <p>Spark casts a struct by position, so a cast to the column's own type could swap its fields. A cast to TIMESTAMP
 * reads a text in the session's zone, and could move its row to another day.
 */
final class Advice {
    private final Casts casts;
    private boolean readsTime;
    private ClickHouseType otherTuple; // one whose struct has other fields

    private Advice(Casts casts) {
        this.casts = casts;
    }

    /** The end of a message; empty if there is no advice. */
    static String of(DataType type, ClickHouseType column, Casts casts) {
        Advice advice = new Advice(casts);
        DataType fitting = advice.fitting(type, column);
        if (advice.otherTuple != null) {
            return "; build a struct with exactly the fields of " + advice.otherTuple;
        }
        return fitting == null ? "" : "; cast it to " + fitting.sql()
            + (advice.readsTime ? ", but with TIMESTAMP for a text that names its zone" : "");
    }

    /** Null: there is none. */
    private DataType fitting(DataType type, ClickHouseType declared) {
        if (new Conversion(type, declared, casts).convert != null) {
            return type;
        }
        ClickHouseType column = declared.name().equals("Nullable") ? declared.types().get(0) : declared;
        List<ClickHouseType> inner = column.types();
        if (type instanceof ArrayType && column.name().equals("Array")) {
            DataType element = fitting(((ArrayType) type).elementType(), inner.get(0));
            return element == null ? null : DataTypes.createArrayType(element);
        } else if (type instanceof MapType && column.name().equals("Map")) {
            DataType key = fitting(((MapType) type).keyType(), inner.get(0));
            DataType value = fitting(((MapType) type).valueType(), inner.get(1));
            return key == null || value == null ? null : DataTypes.createMapType(key, value);
        } else if (type instanceof StructType && column.name().equals("Tuple")) {
            return struct((StructType) type, column);
        }
        DataType own = SparkTypes.of(column);
        if (DataTypes.StringType.equals(type) && DataTypes.TimestampType.equals(own)) {
            readsTime = true;
            return DataTypes.TimestampNTZType;
        }
        return own;
    }

    private DataType struct(StructType struct, ClickHouseType tuple) {
        int[] from = SparkValues.of(struct).fieldsFor(tuple);
        if (from == null) {
            otherTuple = tuple;
            return null;
        }
        StructField[] fields = struct.fields().clone();
        for (int i = 0; i < from.length; i++) {
            DataType type = fitting(fields[from[i]].dataType(), tuple.types().get(i));
            if (type == null) {
                return null;
            }
            fields[from[i]] = DataTypes.createStructField(fields[from[i]].name(), type, true);
        }
        return new StructType(fields);
    }
}
