// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.Batch;
import chxa.client.Insert;
import chxa.client.TableSchema;
import chxa.client.TypedRows;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;

/**
 * Rows of a {@link RowMapper}.
 *
 * @param <T> the records of the stream
 */
final class ByName<T> implements TableEncoder<T> {
    private static final long serialVersionUID = 1;

    private final RowMapper<T> mapper;

    ByName(RowMapper<T> mapper) {
        this.mapper = mapper;
    }

    @Override
    public Bound<T> bind(TableSchema table, ChxaSink.Builder<T> options) {
        // With names, a column that is added later changes nothing for rows that are on their way.
        TypedRows rows = TypedRows.ofMaps(table, options.parameters);
        boolean skipsUnknown =
            options.parameters.getOrDefault("input_format_skip_unknown_fields", "0").matches("1|(?i)true");
        int capacity = 2 * table.columns().size();
        return new Bound<>() {
            private Set<String> skipped = new HashSet<>();

            @Override
            public Set<String> takeSkippedNames() {
                Set<String> names = skipped;
                skipped = new HashSet<>();
                return names;
            }

            @Override
            public Insert insert() {
                return rows.insert();
            }

            @Override
            public void add(T record, long version, Batch<T> batch, T tag) {
                Map<String, Object> fields = new LinkedHashMap<>(capacity); // faster than reusing an old map
                mapper.map(record, fields);
                for (String name : fields.keySet()) {
                    if (table.accepts(name)) {
                        continue;
                    }
                    if (!skipsUnknown) {
                        throw new IllegalArgumentException(
                            table.name() + " has no column " + name + " that an INSERT may name");
                    }
                    skipped.add(name);
                }
                if (options.versionColumn != null) {
                    fields.put(options.versionColumn, version);
                }
                rows.add(fields, batch, tag);
            }
        };
    }
}
