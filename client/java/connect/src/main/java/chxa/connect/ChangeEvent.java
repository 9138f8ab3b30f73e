// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Json;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collection;
import java.util.Date;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.errors.DataException;

/** Debezium's envelope, with or without a schema. {@link ChangeColumns} makes a row of it. */
final class ChangeEvent {
    /** Debezium sends this for a large value that an update has not changed, and the database has not logged. */
    private static final String UNAVAILABLE = "__debezium_unavailable_value";
    private static final byte[] UNAVAILABLE_BYTES = UNAVAILABLE.getBytes(StandardCharsets.US_ASCII);
    /** As text: a number, a UUID or a time of zeros, an empty JSON object, a zero in Base64, or the epoch. */
    private static final Pattern ZERO = Pattern.compile("[-0.:Z]*|\\{}|AA==|1970-01-01[-+0.:TZ ]*");

    /** A field in the text that StringConverter writes for a structure: {@code Struct{shop=1,id=2}}. */
    private static final Pattern FIELD_AS_TEXT = Pattern.compile("[{,]([^,=]+)=");

    private final Object envelope;
    private final Object key;
    private final String operation;
    private Set<String> primaryKey; // null: not yet needed

    ChangeEvent(Object key, Object envelope) {
        this.envelope = envelope;
        boolean isBytes = key instanceof byte[] || key instanceof ByteBuffer;
        this.key = isBytes ? new String(Values.bytes(key), StandardCharsets.UTF_8) : key;
        operation = String.valueOf(get(envelope, "op"));
    }

    static boolean is(Object value) {
        if (value instanceof Struct && String.valueOf(((Struct) value).schema().name()).endsWith(".Envelope")) {
            return true;
        }
        Object source = get(value, "source");
        return get(value, "op") instanceof String && (source instanceof Struct || source instanceof Map);
    }

    /** The row after the change, or else the one before it; null: it has none. */
    static Object anyRow(Object envelope) {
        return get(envelope, "after") != null ? get(envelope, "after") : get(envelope, "before");
    }

    boolean isDelete() {
        return operation.equals("d");
    }

    /** The row after the change, or the deleted one; null for a message, which changes nothing. */
    Object row() {
        if (operation.equals("m")) {
            return null;
        }
        if (operation.equals("t")) {
            throw new DataException("the source table was truncated, and a sink can only add rows. Truncate the table "
                + "in ClickHouse, then skip this record");
        }
        Object row = get(envelope, isDelete() ? "before" : "after");
        if (row == null) {
            throw new DataException("the change event with op=" + operation + " has no row");
        }
        return row;
    }

    boolean isUpdate() {
        return operation.equals("u");
    }

    /** The row before an update; null if the database has not logged it. */
    Object before() {
        return get(envelope, "before");
    }

    /** Whether an update has given this field another value. The event must have the row {@link #before}. */
    boolean changes(String name) {
        Object old = exact(before(), name);
        // A real change of the primary key comes as a delete and an insert, so this zero was not logged.
        return !Objects.deepEquals(old, exact(row(), name)) && !(isZero(old) && primaryKey().contains(name));
    }

    /** The fields of the record's key, also if it came as text; none if it has no fields, or others than the row. */
    Set<String> primaryKey() {
        if (primaryKey == null) {
            Set<String> names = key instanceof String && ((String) key).startsWith("Struct{")
                ? FIELD_AS_TEXT.matcher((String) key).results().map(field -> field.group(1)).collect(Collectors.toSet())
                : names(parsedKey());
            primaryKey = names.isEmpty() || names(row()).containsAll(names) ? names : Set.of();
        }
        return primaryKey;
    }

    /** The primary key. If the record's key is a single value, the fields that have it. */
    Set<String> fieldsOfKey() {
        Object value = primaryKey().isEmpty() ? parsedKey() : null;
        return isZero(value) ? primaryKey() : names(row()).stream()
            .filter(name -> value.toString().equals(String.valueOf(exact(row(), name)))).collect(Collectors.toSet());
    }

    /** Text may be what JsonConverter has written, with or without a schema. */
    private Object parsedKey() {
        try {
            Object value = key instanceof String ? Json.parse("{\"key\":" + key + "}").get("key") : key;
            return names(value).equals(Set.of("schema", "payload")) ? get(value, "payload") : value;
        } catch (IllegalArgumentException e) {
            return key;
        }
    }

    /** By default, it logs only the primary key of a deleted row. */
    boolean isOfPostgres() {
        return get(get(envelope, "source"), "lsn") instanceof Number;
    }

    /**
     * Whether a field of the row has what Debezium sends for a column that the database has not logged: a null, a zero,
     * or the column's default. Only a schema tells the default.
     */
    boolean isPlaceholder(String name) {
        Object value = get(row(), name);
        return isZero(value) || row() instanceof Struct
            && Objects.deepEquals(value, ((Struct) row()).schema().field(name).schema().defaultValue());
    }

    /** Whether the row's other fields have only placeholders. */
    boolean hasValuesOnlyIn(Set<String> names) {
        return names(row()).stream().allMatch(name -> names.contains(name) || isPlaceholder(name));
    }

    /** Null, or the empty value of its type. */
    static boolean isZero(Object value) {
        if (value instanceof Struct) {
            Struct struct = (Struct) value;
            return struct.schema().fields().stream().allMatch(field -> isZero(struct.get(field)));
        }
        if (value instanceof Map) {
            return ((Map<?, ?>) value).values().stream().allMatch(ChangeEvent::isZero);
        }
        if (value instanceof byte[] || value instanceof ByteBuffer) {
            byte[] bytes = Values.bytes(value);
            return Arrays.equals(bytes, new byte[bytes.length]);
        }
        return value == null || Boolean.FALSE.equals(value)
            || value instanceof Collection && ((Collection<?>) value).isEmpty()
            || value instanceof Number && ((Number) value).doubleValue() == 0
            || value instanceof Date && ((Date) value).getTime() == 0 || ZERO.matcher(value.toString()).matches();
    }

    /** Such a row would replace the true value. */
    static void requireAvailable(Map<String, Object> fields) {
        fields.forEach((name, field) -> {
            Object value = field instanceof List && ((List<?>) field).size() == 1 ? ((List<?>) field).get(0) : field;
            boolean isBytes = value instanceof byte[] || value instanceof ByteBuffer;
            if (UNAVAILABLE.equals(value) || isBytes && Arrays.equals(Values.bytes(value), UNAVAILABLE_BYTES)) {
                throw new DataException("the change event lacks the value of " + name
                    + ". In PostgreSQL, set REPLICA IDENTITY FULL on the table");
            }
        });
    }

    /**
     * The position of the change in the database's log. It is the same when Debezium sends the event again, and never
     * smaller than the version that ClickHouse's own connector gives it, so that a table can move from there.
     */
    BigInteger version() {
        Object source = get(envelope, "source");
        if (isOfPostgres()) {
            return BigInteger.valueOf(((Number) get(source, "lsn")).longValue());
        }
        if (get(source, "pos") instanceof Number) { // MySQL, MariaDB
            return binlog(source);
        }
        if (get(source, "commit_lsn") != null) { // SQL Server
            return sqlServer(get(source, "commit_lsn")).shiftLeft(Long.SIZE).or(sqlServer(get(source, "change_lsn")));
        }
        // Oracle. Among equal versions, ClickHouse keeps the row that was inserted last.
        return get(source, "scn") == null ? BigInteger.ZERO : new BigInteger(get(source, "scn").toString());
    }

    /**
     * The number of the binlog's file, then the position in it. The number in a GTID is no version: snapshots have
     * none, and each server counts for itself.
     */
    private static BigInteger binlog(Object source) {
        String file = String.valueOf(get(source, "file"));
        String number = file.substring(file.lastIndexOf('.') + 1);
        return (number.matches("[0-9]+") ? new BigInteger(number) : BigInteger.ZERO).shiftLeft(40)
            .add(BigInteger.valueOf(((Number) get(source, "pos")).longValue()));
    }

    /** File, block and slot, such as 00000027:00000758:0005, in 64 bits. Large slots tie. */
    private static BigInteger sqlServer(Object lsn) {
        String[] parts = String.valueOf(lsn).split(":");
        if (parts.length != 3) {
            return BigInteger.ZERO;
        }
        return new BigInteger(parts[0], 16).shiftLeft(32).add(new BigInteger(parts[1], 16)).shiftLeft(8)
            .add(new BigInteger(parts[2], 16).min(BigInteger.valueOf(0xFF)));
    }

    private static Set<String> names(Object record) {
        Set<String> names = new HashSet<>();
        if (record instanceof Struct) {
            ((Struct) record).schema().fields().forEach(field -> names.add(field.name()));
        } else if (record instanceof Map) {
            ((Map<?, ?>) record).keySet().forEach(name -> names.add(String.valueOf(name)));
        }
        return names;
    }

    /** A null does not become the schema's default. */
    private static Object exact(Object record, String name) {
        Field field = record instanceof Struct ? ((Struct) record).schema().field(name) : null;
        return field == null ? get(record, name) : Values.field((Struct) record, field);
    }

    private static Object get(Object record, String name) {
        if (record instanceof Struct) {
            return ((Struct) record).schema().field(name) == null ? null : ((Struct) record).get(name);
        }
        return record instanceof Map ? ((Map<?, ?>) record).get(name) : null;
    }
}
