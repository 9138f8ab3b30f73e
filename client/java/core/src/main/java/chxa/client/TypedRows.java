// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.DateTimeException;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/**
 * Adds rows of Java values to a {@link Batch}. It stores and refuses the same values as {@link JsonRow}, but writes
 * RowBinary, which travels {@link Insert#inBlocks in blocks} and costs both sides much less.
 *
 * <p>Only ClickHouse knows what becomes of some values, such as "1e3" for an integer, or any for the type {@code JSON}.
 * From the first such row on, the batch is JSON until it is cleared.
 *
 * <p>After {@link BatchWriter#write}, always call {@link BatchWriter#checkTable}: ClickHouse may have misread the rows
 * if a column has another type by then. Use by one thread.
 */
public final class TypedRows {
    /** The settings that change what one of the two formats means, with the values that the encoders assume. */
    private static final Map<String, String> ASSUMED_SETTINGS = Map.of(
        "input_format_defaults_for_omitted_fields", "1",
        "input_format_force_null_for_omitted_fields", "0",
        "input_format_import_nested_json", "0",
        "input_format_json_empty_as_default", "0",
        "input_format_json_map_as_array_of_tuples", "0",
        "input_format_json_named_tuples_as_objects", "1",
        "input_format_binary_decode_types_in_binary_format", "0",
        "format_binary_max_string_size", "1073741824",
        "format_binary_max_array_size", "1073741824",
        "session_timezone", "");
    private static final Object ABSENT = new Object();

    private final TableSchema table;
    private final Mode mode;
    private final Insert insert;
    private final Column[] columns;
    private final Map<String, Column> byName = new HashMap<>();
    private final Set<String> namesInAnyCase = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    private final boolean skipsUnknown;
    private final Object[] noValues;
    private final RowBinary binary = new RowBinary();
    private final JsonRow json;
    private Object[] values; // of the current row, for each column
    private int next; // the column that the next field is likely for

    /** What the rows are like. */
    public enum Mode {
        /** A column may be left out, or be null without being Nullable: see {@link JsonRow}. */
        WITH_DEFAULTS,
        /** Such rows are rare, so they may travel as JSON. ClickHouse then checks the types of the others. */
        COMPLETE,
        /** Never JSON: a row that would need it is refused. */
        BINARY_ONLY
    }

    private static final class Column {
        private final String name;
        private final int index;
        private final BinaryValues.Encoder encoder;
        private final boolean isNullable;
        private final boolean refusesNull;
        /** Written for a missing value; ABSENT: ClickHouse fills it in. */
        private final Object standIn;

        Column(String name, int index, TableSchema table, BinaryValues encoders) {
            ClickHouseType type = table.columns().get(name);
            this.name = name;
            this.index = index;
            encoder = encoders.of(type);
            isNullable = SqlType.isNullable(type);
            refusesNull = JsonRow.refusesNull(table, name);
            // No encoder takes null for a tuple.
            standIn = !table.lacksBinaryDefault(name) ? ABSENT : type.values().isEmpty() ? null
                : Collections.min(type.values().values());
        }
    }

    /**
     * @param names the columns that the INSERT names
     * @param parameters as in {@link Transaction#write(String, Map, String)}
     * @throws IllegalArgumentException if the table lacks one of the columns
     */
    public TypedRows(TableSchema table, List<String> names, Map<String, String> parameters, Mode mode) {
        this.table = table;
        this.mode = mode;
        Insert checked = Insert.binary(table, names, parameters);
        insert = mode == Mode.BINARY_ONLY ? checked.inBlocks()
            : hasUsualFormats(table, parameters) ? checked.orJson(mode == Mode.WITH_DEFAULTS).inBlocks()
            : Insert.json(table, checked.columns(), parameters);
        BinaryValues encoders = new BinaryValues(new BinaryTimes(table, parameters, mode == Mode.BINARY_ONLY));
        columns = new Column[insert.columns().size()];
        for (int i = 0; i < columns.length; i++) {
            columns[i] = new Column(insert.columns().get(i), i, table, encoders);
            byName.put(columns[i].name, columns[i]);
        }
        namesInAnyCase.addAll(table.columns().keySet());
        skipsUnknown = parameters.getOrDefault("input_format_skip_unknown_fields", "0").matches("1|(?i)true");
        noValues = new Object[columns.length];
        Arrays.fill(noValues, ABSENT);
        json = new JsonRow(table, parameters);
    }

    /** For rows that may have any of the columns. */
    public static TypedRows ofMaps(TableSchema table, Map<String, String> parameters) {
        return new TypedRows(table, List.copyOf(table.columns().keySet()), parameters, Mode.WITH_DEFAULTS);
    }

    /** A condition on system.settings. */
    static String unusualSettings() {
        return ASSUMED_SETTINGS.entrySet().stream()
            .map(setting -> "name = '" + setting.getKey() + "' AND value != '" + setting.getValue() + "'")
            .collect(Collectors.joining(" OR "));
    }

    /** The formats were compared only on servers since 24.8. */
    static boolean hasUsualFormats(TableSchema table, Map<String, String> parameters) {
        return table.isServerAtLeast(24, 8) && !table.hasUnusualSettings()
            && !parameters.containsKey("profile") && !parameters.containsKey("compatibility")
            && parameters.entrySet().stream().allMatch(
                given -> ASSUMED_SETTINGS.getOrDefault(given.getKey(), given.getValue()).equals(given.getValue()));
    }

    /** For the batches. */
    public Insert insert() {
        return insert;
    }

    /**
     * Adds one row, or nothing if it throws.
     *
     * @throws IllegalArgumentException as {@link JsonRow#encode} does
     */
    public <R> void add(Map<String, ?> fields, Batch<R> batch, R tag) {
        add(fields::forEach, batch, tag);
    }

    /** The same without a map: the function gives each field's name and value. It may be called twice. */
    public <R> void add(Consumer<BiConsumer<String, Object>> fields, Batch<R> batch, R tag) {
        if (batch.insert() != insert) {
            throw new IllegalStateException("the batch was made for other rows");
        }
        if ((mode == Mode.BINARY_ONLY || batch.takesTypedBinary()) && encodes(fields)) {
            try {
                batch.add(binary, tag);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        } else {
            json.open();
            fields.accept(json::put);
            batch.add(json.end(), tag);
        }
    }

    private boolean encodes(Consumer<BiConsumer<String, Object>> fields) {
        values = noValues.clone(); // the garbage collector makes each store into an old array slow
        next = 0;
        binary.clear();
        try {
            fields.accept(this::put);
            for (Column column : columns) {
                encode(column, values[column.index]);
            }
            return true;
        } catch (IllegalArgumentException e) {
            if (mode == Mode.BINARY_ONLY) {
                throw e;
            }
            return false;
        }
    }

    private void put(String name, Object value) {
        Column column = next < columns.length && columns[next].name.equals(name) ? columns[next] : byName.get(name);
        if (column != null) {
            next = column.index + 1;
            require(values[column.index] == ABSENT);
            require(value != null || !column.refusesNull);
            values[column.index] = value == JsonRow.DEFAULT || value == null && !column.isNullable ? ABSENT : value;
        } else if (table.nested(name) != null) {
            require(JsonRow.fillsNested(value));
            json.flatten(name, value, this::put);
        } else {
            require(skipsUnknown && !namesInAnyCase.contains(name));
            json.open().put(name, value); // refuses an unknown class
        }
    }

    private void encode(Column column, Object given) {
        Object value = given == ABSENT ? column.standIn : given;
        try {
            if (mode == Mode.WITH_DEFAULTS) {
                binary.bool(value == ABSENT);
            } else {
                require(given != ABSENT);
            }
            if (value != ABSENT) {
                column.encoder.encode(value, binary);
            }
        } catch (IllegalArgumentException | ArithmeticException | DateTimeException e) {
            throw new IllegalArgumentException("column " + column.name + ": " + e.getMessage(), e);
        }
    }
}
