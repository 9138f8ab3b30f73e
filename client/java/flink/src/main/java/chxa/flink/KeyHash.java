// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.io.Serializable;
import java.util.Arrays;
import java.util.Collection;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.ArrayType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;

/**
 * The hash of a row's primary key. Equal keys have the same one in every JVM, and in each of the forms in which Flink
 * keeps a value. Their own {@code hashCode} promises neither.
 */
final class KeyHash implements KeySelector<RowData, Integer> {
    private static final long serialVersionUID = 1;

    private final Hash key;

    private interface Hash extends Serializable {
        int of(Object value);
    }

    KeyHash(RowType type, Collection<String> primaryKey) {
        key = ofFields(type, primaryKey);
    }

    @Override
    public Integer getKey(RowData row) {
        return key.of(row);
    }

    private static Hash ofFields(RowType type, Collection<String> names) {
        int[] places = names.stream().mapToInt(type::getFieldIndex).sorted().toArray();
        RowData.FieldGetter[] getters = new RowData.FieldGetter[places.length];
        Hash[] hashes = new Hash[places.length];
        for (int i = 0; i < places.length; i++) {
            getters[i] = RowData.createFieldGetter(type.getTypeAt(places[i]), places[i]);
            hashes[i] = of(type.getTypeAt(places[i]));
        }
        return row -> {
            int hash = 0;
            for (int i = 0; i < getters.length; i++) {
                hash = append(hash, hashes[i], getters[i].getFieldOrNull((RowData) row));
            }
            return hash;
        };
    }

    private static Hash ofElements(LogicalType type) {
        ArrayData.ElementGetter getter = ArrayData.createElementGetter(type);
        Hash element = of(type);
        return array -> {
            int hash = 0;
            for (int i = 0; i < ((ArrayData) array).size(); i++) {
                hash = append(hash, element, getter.getElementOrNull((ArrayData) array, i));
            }
            return hash;
        };
    }

    private static int append(int hash, Hash next, Object value) {
        return 31 * hash + (value == null ? 0 : next.of(value));
    }

    private static Hash of(LogicalType type) {
        switch (type.getTypeRoot()) {
            case BOOLEAN:
            case TINYINT:
            case SMALLINT:
            case INTEGER:
            case BIGINT:
            case DATE:
            case TIME_WITHOUT_TIME_ZONE:
                return Object::hashCode; // Java specifies it for these
            case FLOAT:
            case DOUBLE:
                return number -> Double.hashCode(((Number) number).doubleValue() + 0.0); // -0 replaces 0 in ClickHouse
            case DECIMAL:
                return number -> Arrays.hashCode(((DecimalData) number).toUnscaledBytes());
            case CHAR:
            case VARCHAR:
                return text -> Arrays.hashCode(((StringData) text).toBytes());
            case BINARY:
            case VARBINARY:
                return bytes -> Arrays.hashCode((byte[]) bytes);
            case TIMESTAMP_WITHOUT_TIME_ZONE:
            case TIMESTAMP_WITH_LOCAL_TIME_ZONE:
                return time -> Long.hashCode(((TimestampData) time).getMillisecond());
            case ARRAY:
                return ofElements(((ArrayType) type).getElementType());
            case ROW:
                return ofFields((RowType) type, ((RowType) type).getFieldNames());
            default:
                return other -> 0; // such as a map: the key's other fields choose the subtask
        }
    }
}
