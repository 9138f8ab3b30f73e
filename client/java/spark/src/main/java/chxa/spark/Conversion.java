// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ClickHouseType;
import chxa.client.SqlType;
import java.util.List;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.UserDefinedType;

/** How the values of one field become those of its column. Only the parts of its type that do not fit are cast. */
final class Conversion {
    /** Null: the field does not fit, even with casts. */
    final UnaryOperator<Object> convert;
    private final Casts casts;
    private boolean hasWallClock;

    Conversion(DataType from, ClickHouseType column, Casts casts) {
        this.casts = casts;
        convert = fitted(from, column).into(column, false);
    }

    /** Whether it makes a time without a zone, whose meaning depends on ClickHouse's rules. */
    boolean hasWallClock() {
        return hasWallClock;
    }

    private SqlType fitted(DataType type, ClickHouseType declared) {
        ClickHouseType column = declared.name().equals("Nullable") ? declared.types().get(0) : declared;
        List<ClickHouseType> inner = column.types();
        SqlType own = SparkValues.of(type);
        if (type instanceof UserDefinedType) {
            return fitted(((UserDefinedType<?>) type).sqlType(), column);
        } else if (type instanceof ArrayType) {
            ArrayType array = (ArrayType) type;
            return column.name().equals("Array") ? SparkValues.array(array, fitted(array.elementType(), inner.get(0)))
                : own;
        } else if (type instanceof MapType) {
            MapType map = (MapType) type;
            return column.name().equals("Map")
                ? SparkValues.map(map, fitted(map.keyType(), inner.get(0)), fitted(map.valueType(), inner.get(1)))
                : own;
        } else if (type instanceof StructType) {
            int[] from = column.name().equals("Tuple") ? own.fieldsFor(column) : null;
            return from == null ? own : row((StructType) type, from, inner);
        }
        hasWallClock |= Casts.isWallClock(type, column);
        SqlType cast = own.into(column, false) == null ? casts.into(type, column) : null;
        return cast == null ? own : cast;
    }

    private SqlType row(StructType struct, int[] from, List<ClickHouseType> columns) {
        SqlType[] fields = new SqlType[from.length];
        for (int i = 0; i < from.length; i++) {
            fields[from[i]] = fitted(struct.fields()[from[i]].dataType(), columns.get(i));
        }
        return SparkValues.row(struct, List.of(fields));
    }
}
