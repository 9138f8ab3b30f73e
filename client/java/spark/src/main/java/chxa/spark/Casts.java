// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ClickHouseType;
import chxa.client.SqlType;
import java.io.Serializable;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.RoundingMode;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.catalyst.expressions.BoundReference;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.EvalMode;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.Decimal;
import org.apache.spark.sql.types.IntegralType;
import scala.Option;

/**
 * Casts a single value whose type does not fit its column. Spark's rules for an INSERT say which casts are allowed.
 *
 * <p>Spark must not do them itself. It knows one type for each column, so it would move a TIMESTAMP_NTZ by the
 * session's zone. Its decimals are too short for ClickHouse's. And it turns NaN into NULL, and 1e39 into infinity.
 */
final class Casts implements Serializable {
    private static final long serialVersionUID = 1;

    private final String sessionZone;
    private final boolean isStrict;
    private final boolean isStream;

    Casts(SQLConf session, boolean isStream) {
        sessionZone = session.sessionLocalTimeZone();
        isStrict = session.storeAssignmentPolicy().toString().equals("STRICT");
        this.isStream = isStream;
    }

    /** A date is its midnight. The column's zone says when that is, and not the session's. */
    static boolean isWallClock(DataType from, ClickHouseType column) {
        return column.name().startsWith("DateTime")
            && (from.equals(DataTypes.DateType) || from.typeName().startsWith("timestamp_ntz"));
    }

    /** The type of the values after the cast; null if it is not allowed. The column is not Nullable. */
    SqlType into(DataType from, ClickHouseType column) {
        DataType to = isWallClock(from, column) ? DataTypes.TimestampNTZType : SparkTypes.of(column);
        if (to == null || !allows(from, to, column)) {
            return null;
        } else if (from.equals(DataTypes.NullType)) {
            return SparkValues.of(to);
        } else if (column.name().equals("Decimal")) {
            return SqlType.decimal(column.number(0), column.number(1), value -> decimal(value, column));
        } else if (column.name().matches("U?Int[0-9]+")) {
            return SqlType.scalar(SqlType.Kind.TINYINT, integer(column)); // the kind that fits all these columns
        }
        Cast cast = new Cast(new BoundReference(0, from, false), to, Option.apply(sessionZone), EvalMode.ANSI());
        return SparkValues.of(to).after(value -> {
            Object result = cast.eval(new GenericInternalRow(new Object[] {value}));
            requireFit(result != null && (isFinite(result) || !isFinite(value)), value, column);
            return result;
        });
    }

    private boolean allows(DataType from, DataType to, ClickHouseType column) {
        if (isStream) {
            return from instanceof IntegralType && column.name().equals("Decimal");
        }
        return Cast.canANSIStoreAssign(from, to) && Cast.canAnsiCast(from, to)
            && (!isStrict || Cast.canUpCast(from, to));
    }

    /** A DOUBLE counts as the digits that it prints as: 9.99, and not 9.9900000000000002. */
    private static BigDecimal decimal(Object value, ClickHouseType column) {
        requireFit(isFinite(value), value, column);
        BigDecimal digits = isFloat(value) ? BigDecimal.valueOf(((Number) value).doubleValue()) : exact(value);
        BigDecimal rounded = digits.setScale(column.number(1), RoundingMode.HALF_UP);
        requireFit(rounded.precision() <= column.number(0), value, column);
        return rounded;
    }

    private static UnaryOperator<Object> integer(ClickHouseType column) {
        boolean isSigned = !column.name().startsWith("U");
        int bits = Integer.parseInt(column.name().replaceAll("[^0-9]", "")) - (isSigned ? 1 : 0);
        return value -> {
            requireFit(isFinite(value), value, column);
            BigDecimal digits = exact(value);
            BigInteger whole = digits.toBigInteger();
            if (digits.compareTo(new BigDecimal(whole)) != 0) {
                throw new ArithmeticException(value + " has a fraction, which " + column + " cannot hold. "
                    + "Round the field, or cast it to an integer");
            }
            requireFit(whole.bitLength() <= bits && (isSigned || whole.signum() >= 0), value, column);
            return whole.bitLength() < Long.SIZE ? (Object) whole.longValue() : new BigDecimal(whole);
        };
    }

    private static BigDecimal exact(Object value) {
        if (value instanceof Decimal) {
            return ((Decimal) value).toJavaBigDecimal();
        }
        Number number = (Number) value;
        return isFloat(value) ? new BigDecimal(number.doubleValue()) : BigDecimal.valueOf(number.longValue());
    }

    private static boolean isFloat(Object value) {
        return value instanceof Double || value instanceof Float;
    }

    private static boolean isFinite(Object value) {
        return !isFloat(value) || Double.isFinite(((Number) value).doubleValue());
    }

    /** The message has Spark's name for this error. */
    private static void requireFit(boolean fits, Object value, ClickHouseType column) {
        if (!fits) {
            throw new ArithmeticException(value + " does not fit into " + column + " (CAST_OVERFLOW)");
        }
    }
}
