// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.SqlType;
import chxa.client.SqlType.Kind;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.expressions.SpecializedGetters;
import org.apache.spark.sql.catalyst.util.ArrayData;
import org.apache.spark.sql.catalyst.util.MapData;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.Decimal;
import org.apache.spark.sql.types.DecimalType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.unsafe.types.UTF8String;

/** Tells {@link SqlType} how to read values of Spark's internal form. */
final class SparkValues {
    private static final long MICROS = 1_000_000;
    /** Spark has these as the Java values that they are. */
    private static final Map<DataType, Kind> PLAIN = Map.of(DataTypes.BooleanType, Kind.BOOLEAN,
        DataTypes.ByteType, Kind.TINYINT, DataTypes.ShortType, Kind.SMALLINT, DataTypes.IntegerType, Kind.INT,
        DataTypes.LongType, Kind.BIGINT, DataTypes.FloatType, Kind.FLOAT, DataTypes.DoubleType, Kind.DOUBLE,
        DataTypes.BinaryType, Kind.BYTES);

    /** A field of a row or an element of an array; null for NULL. */
    interface Getter {
        Object get(SpecializedGetters from, int i);
    }

    private SparkValues() {
    }

    static SqlType of(DataType type) {
        if (type instanceof StringType) {
            return SqlType.scalar(Kind.TEXT, value -> ((UTF8String) value).getBytes());
        } else if (type instanceof DecimalType) {
            return SqlType.decimal(((DecimalType) type).precision(), ((DecimalType) type).scale(),
                value -> ((Decimal) value).toJavaBigDecimal());
        } else if (type instanceof ArrayType) {
            return array((ArrayType) type, of(((ArrayType) type).elementType()));
        } else if (type instanceof MapType) {
            MapType map = (MapType) type;
            return map(map, of(map.keyType()), of(map.valueType()));
        } else if (type instanceof StructType) {
            StructType struct = (StructType) type;
            return row(struct, Stream.of(struct.fields()).map(one -> of(one.dataType())).collect(Collectors.toList()));
        }
        // By their names, for Spark 3.5 lacks the last two.
        switch (type.getClass().getSimpleName().replace("$", "")) {
        case "DateType":
            return SqlType.scalar(Kind.DATE, value -> LocalDate.ofEpochDay((Integer) value));
        case "TimestampType":
            return SqlType.scalar(Kind.TIMESTAMP, SparkValues::instant);
        case "TimestampNTZType":
            return SqlType.scalar(Kind.TIMESTAMP, value -> LocalDateTime.ofInstant(instant(value), ZoneOffset.UTC));
        case "TimeType":
            return SqlType.scalar(Kind.TIME, value -> LocalTime.ofNanoOfDay((Long) value));
        case "VariantType":
            return SqlType.scalar(Kind.VARIANT, Object::toString);
        default:
            return SqlType.scalar(PLAIN.getOrDefault(type, Kind.OTHER), value -> value);
        }
    }

    private static Instant instant(Object value) {
        long micros = (Long) value;
        return Instant.ofEpochSecond(Math.floorDiv(micros, MICROS), Math.floorMod(micros, MICROS) * 1000);
    }

    /** Spark's own {@code get} looks up the type for each value, so the common types have a shorter way. */
    static Getter getter(DataType type) {
        Getter present;
        if (type.equals(DataTypes.LongType) || type.equals(DataTypes.TimestampType)) {
            present = SpecializedGetters::getLong;
        } else if (type.equals(DataTypes.IntegerType) || type.equals(DataTypes.DateType)) {
            present = SpecializedGetters::getInt;
        } else if (type.equals(DataTypes.DoubleType)) {
            present = SpecializedGetters::getDouble;
        } else if (type instanceof StringType) {
            present = SpecializedGetters::getUTF8String;
        } else {
            present = (from, i) -> from.get(i, type);
        }
        return (from, i) -> from.isNullAt(i) ? null : present.get(from, i);
    }

    private static Function<Object, List<?>> elements(DataType type, Function<Object, ArrayData> arrayOf) {
        Getter getter = getter(type);
        return value -> {
            ArrayData array = arrayOf.apply(value);
            List<Object> list = new ArrayList<>(array.numElements());
            for (int i = 0; i < array.numElements(); i++) {
                list.add(getter.get(array, i));
            }
            return list;
        };
    }

    static SqlType array(ArrayType type, SqlType element) {
        return SqlType.array(element, elements(type.elementType(), value -> (ArrayData) value));
    }

    static SqlType map(MapType type, SqlType key, SqlType entry) {
        return SqlType.map(key, elements(type.keyType(), value -> ((MapData) value).keyArray()),
            entry, elements(type.valueType(), value -> ((MapData) value).valueArray()));
    }

    static SqlType row(StructType type, List<SqlType> fields) {
        List<UnaryOperator<Object>> getters = new ArrayList<>();
        for (int i = 0; i < type.fields().length; i++) {
            int place = i;
            Getter getter = getter(type.fields()[i].dataType());
            getters.add(value -> getter.get((SpecializedGetters) value, place));
        }
        return SqlType.row(List.of(type.fieldNames()), fields, getters);
    }
}
