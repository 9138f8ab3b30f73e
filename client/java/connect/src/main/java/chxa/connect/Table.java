// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Batch;
import chxa.client.ClickHouseType;
import chxa.client.Destinations;
import chxa.client.Insert;
import chxa.client.JsonRow;
import chxa.client.SqlType;
import chxa.client.TableSchema;
import chxa.client.TypedRows;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.text.ParsePosition;
import java.time.Instant;
import java.time.LocalDate;
import java.time.Month;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.temporal.ChronoField;
import java.time.temporal.TemporalAccessor;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.sink.SinkRecord;

/** A table of ClickHouse as it was read last, and how a record becomes one of its rows. Thread-safe. */
final class Table {
    private static final String SKIP_IN_TUPLES = "input_format_json_ignore_unknown_keys_in_named_tuple";

    final TableSchema schema;
    /** Names no column, so that a check of it also notices an added one. */
    final Insert wholeTable;
    /** Those that are known to suit its change events. Nodes may differ. */
    final Set<String> checkedLayouts = ConcurrentHashMap.newKeySet();
    /** See {@link Destinations#definitionsQuery}; null: the records are no change events. */
    final String definitionsQuery;
    /** The tables that get its rows and may keep only a key's last one. Null until the first tombstone. */
    volatile List<String> replacing;
    private final Options options;
    private final Map<String, ClickHouseType> columns;
    private final TypedRows typed; // guarded by this
    private final JsonRow json; // likewise
    private final Insert textInsert;
    private final Values values;
    private final ChangeColumns changeColumns; // null: the records are no change events
    private volatile Schema lastComplete; // all its fields that can get a column have one

    /** destinations: null if the records are no change events. */
    Table(TableSchema schema, Destinations destinations, Options options) {
        this.schema = schema;
        this.options = options;
        columns = schema.columns();
        wholeTable = Insert.json(schema, List.of(), Map.of());
        Map<String, String> parameters = new HashMap<>(options.parameters);
        parameters.put("input_format_skip_unknown_fields", options.skipsUnknownFields ? "1" : "0");
        if (!options.skipsUnknownFields && parameters.putIfAbsent(SKIP_IN_TUPLES, "0") == null) {
            requireChoiceForTuples();
        }
        typed = TypedRows.ofMaps(schema, parameters);
        json = new JsonRow(schema, parameters);
        Insert jsonInsert = Insert.jsonLines(schema, parameters);
        // Otherwise a record that looks like a header would vanish if it happens to be the first of a batch.
        parameters.putIfAbsent("input_format_csv_detect_header", "0");
        parameters.putIfAbsent("input_format_tsv_detect_header", "0");
        textInsert = options.textFormat == TextFormat.JSON ? jsonInsert
            : Insert.of(schema, List.of(), options.textFormat.format, parameters);
        values = new Values(options);
        changeColumns = options.debezium ? new ChangeColumns(schema, destinations, options.immutableColumns) : null;
        definitionsQuery = options.debezium ? destinations.definitionsQuery() : null;
    }

    /** ClickHouse drops an unknown field of a tuple. Nobody who relies on that may lose the whole record instead. */
    private void requireChoiceForTuples() {
        columns.forEach((name, type) -> {
            if (options.toleratesErrors && !options.statesUnknownFields && hasNamedTuple(type)) {
                throw new ConnectException("with errors.tolerance=all, an unknown field in the Tuple of the column "
                    + name + " would drop its whole record. " + Options.CHOOSE_UNKNOWN_FIELDS);
            }
        });
    }

    private static boolean hasNamedTuple(ClickHouseType type) {
        return type.name().equals("Tuple") && Values.isNamed(type)
            || type.types().stream().anyMatch(Table::hasNamedTuple);
    }

    /** Whether both have the same columns for a change event's version, its delete and its key. */
    boolean marksChangesAs(Table other) {
        return changeColumns.names().equals(other.changeColumns.names());
    }

    /** The columns that auto.evolve must add before this record: their types by their names. */
    Map<String, String> missingColumns(SinkRecord record) {
        Object value = options.newColumnTypes == null ? null : record.value();
        Object row = value != null && options.debezium && ChangeEvent.is(value) ? ChangeEvent.anyRow(value) : value;
        if (!(row instanceof Struct) || ((Struct) row).schema() == lastComplete) {
            return Map.of();
        }
        Map<String, String> missing = new LinkedHashMap<>();
        for (Field field : ((Struct) row).schema().fields()) {
            if (!schema.accepts(field.name()) && !schema.isComputed(field.name())) {
                missing.compute(field.name(), (name, none) -> options.newColumnTypes.of(field.schema()));
            }
        }
        if (missing.isEmpty()) {
            lastComplete = ((Struct) row).schema();
        }
        return missing;
    }

    /** Whether it is a tombstone that stands for a delete. Debezium's only follow the event of that delete. */
    boolean isDelete(SinkRecord record) {
        return record.value() == null && record.key() != null && !options.debezium;
    }

    /** @throws DataException if the row that it deletes would stay, and look current */
    void checkTombstone(SinkRecord record) {
        if (isDelete(record) && !replacing.isEmpty()) {
            throw new DataException("it is a tombstone, and the row of its key would stay in "
                + String.join(", ", replacing) + ". Send a delete as a row that the table marks as deleted, or set "
                + "sink.envelope=debezium for change events. To ignore tombstones, drop them with the transform "
                + "Filter and the predicate RecordIsTombstone");
        }
    }

    /** The statement for this record's row. Fields and JSON text share one that is in use, to keep their order. */
    Insert insert(SinkRecord record, Set<Insert> inUse) {
        boolean isText = isText(record.value());
        Insert other = isText ? typed.insert() : textInsert;
        if (options.textFormat == TextFormat.JSON && inUse.contains(other)) {
            return other;
        }
        return isText ? textInsert : typed.insert();
    }

    /**
     * Adds the record to a batch for {@link #insert}, as one row. False: it has none.
     *
     * @throws DataException if it does not fit
     */
    <R> boolean add(SinkRecord record, Batch<R> batch, R tag) {
        Object value = record.value();
        try {
            if (isText(value)) {
                byte[] lines = options.textFormat.lines(
                    value instanceof String ? ((String) value).getBytes(StandardCharsets.UTF_8) : Values.bytes(value));
                if (lines != null) {
                    batch.add(options.textFormat == TextFormat.JSON ? jsonLines(lines, batch.insert()) : lines, tag);
                }
                return lines != null;
            }
            if (options.debezium && ChangeEvent.is(value)) {
                return change(new ChangeEvent(record.key(), value), batch, tag);
            }
            encode(null, fields(record.valueSchema(), value), batch, tag);
            return true;
        } catch (IllegalArgumentException e) {
            throw new DataException(e.getMessage(), e);
        }
    }

    private synchronized byte[] jsonLines(byte[] lines, Insert insert) {
        return json.lines(lines, insert);
    }

    private static boolean isText(Object value) {
        return value instanceof String || value instanceof byte[] || value instanceof ByteBuffer;
    }

    private <R> boolean change(ChangeEvent event, Batch<R> batch, R tag) {
        Object row = event.row();
        if (row == null) {
            return false;
        }
        Map<String, Object> fields = fields(null, row);
        ChangeEvent.requireAvailable(fields);
        Map<String, Object> old = changeColumns.reach(fields, event, () -> fields(null, event.before()));
        changeColumns.fill(fields, event);
        if (event.isDelete() || old != null) {
            dropNulls(old == null ? fields : old);
        }
        encode(old, fields, batch, tag);
        return true;
    }

    /** A delete has a null for what the source has not logged, which an enum would refuse. */
    private void dropNulls(Map<String, Object> delete) {
        delete.entrySet().removeIf(field -> field.getValue() == null && columns.containsKey(field.getKey())
            && !SqlType.isNullable(columns.get(field.getKey())));
    }

    /** @param old the delete that must be stored or refused together with the row; null: none */
    private synchronized <R> void encode(Map<String, Object> old, Map<String, Object> fields, Batch<R> batch, R tag) {
        if (old == null && batch.insert() == typed.insert()) {
            typed.add(fields, batch, tag);
            return;
        }
        byte[] line = json.encode(fields);
        // In this order: if ClickHouse computes the same key for both, the later row wins a tie.
        byte[] delete = old == null ? new byte[0] : json.encode(old);
        batch.add(ByteBuffer.allocate(delete.length + line.length).put(delete).put(line).array(), tag);
    }

    private Map<String, Object> fields(Schema valueSchema, Object value) {
        Map<String, Object> fields = new LinkedHashMap<>(2 * columns.size());
        Set<String> unknown = new TreeSet<>();
        if (value instanceof Struct) {
            Struct struct = (Struct) value;
            for (Field field : struct.schema().fields()) {
                add(field.name(), field.schema(), Values.field(struct, field), fields, unknown);
            }
        } else if (value instanceof Map) {
            Schema ofValues = Values.partsOf(valueSchema);
            ((Map<?, ?>) value).forEach((name, field) -> add(String.valueOf(name), ofValues, field, fields, unknown));
        } else {
            throw new DataException("the value is a " + (value instanceof List ? "list" : "single value")
                + ", and not a record with fields. Send an object for each row, or wrap it with HoistField");
        }
        if (options.newColumnTypes != null) {
            unknown.removeIf(schema::isComputed); // as ClickHouse's own sink does
        }
        if (!unknown.isEmpty() && !options.skipsUnknownFields) {
            if (unknown.stream().allMatch(schema::isComputed)) {
                throw new DataException("ClickHouse computes the columns " + unknown
                    + " itself. Leave these fields out, or set sink.unknown.fields=skip");
            }
            throw new DataException("the table has no column for " + unknown
                + ". Add it, or set sink.unknown.fields=skip" + (options.newColumnTypes == null ? ""
                : ". auto.evolve needs a field with a schema, and for a struct auto.evolve.struct.to.json=true"));
        }
        return fields;
    }

    private void add(String name, Schema fieldSchema, Object value, Map<String, Object> fields, Set<String> unknown) {
        ClickHouseType type = columns.get(name);
        if (type == null && !schema.accepts(name)) {
            unknown.add(name);
            return;
        }
        DateTimeFormatter format = options.timeFormats.get(name);
        try {
            fields.put(name, format != null && value instanceof String ? time((String) value, format)
                : type == null ? values.nested(fieldSchema, value, part -> member(name + "." + part, unknown))
                : values.convert(fieldSchema, value, type));
        } catch (RuntimeException e) {
            throw new DataException("column " + name + (type == null ? "" : ", " + type) + ": " + e.getMessage(), e);
        }
    }

    /** The array that holds a field of a Nested. */
    private ClickHouseType member(String name, Set<String> unknown) {
        if (!columns.containsKey(name)) {
            unknown.add(name);
        }
        return columns.get(name);
    }

    /** Without an offset it is a time in UTC. */
    private static Object time(String text, DateTimeFormatter format) {
        TemporalAccessor parsed = format.withZone(ZoneOffset.UTC).parse(text);
        // Java moves 31 February to the month's last day. Its strict style would refuse most patterns.
        TemporalAccessor written = format.parseUnresolved(text, new ParsePosition(0));
        if (written.isSupported(ChronoField.DAY_OF_MONTH) && written.isSupported(ChronoField.MONTH_OF_YEAR)) {
            Month month = Month.of((int) written.getLong(ChronoField.MONTH_OF_YEAR));
            if (written.getLong(ChronoField.DAY_OF_MONTH) > month.length(LocalDate.from(parsed).isLeapYear())) {
                throw new IllegalArgumentException(text + " is not a day of the calendar");
            }
        }
        if (parsed.isSupported(ChronoField.INSTANT_SECONDS)) {
            return Instant.from(parsed);
        }
        if (Arrays.stream(ChronoField.values()).anyMatch(field -> field.isTimeBased() && parsed.isSupported(field))) {
            throw new IllegalArgumentException("dateTimeFormats does not tell the hour of " + text
                + ". Use HH, or hh together with a");
        }
        return LocalDate.from(parsed);
    }
}
