// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.WriteMode;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.MemorySize;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DynamicTableSinkFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.factories.SerializationFormatFactory;

/** {@code 'connector' = 'chxa'}: a table of ClickHouse to insert into. The README explains the options. */
public final class ChxaTableFactory implements DynamicTableSinkFactory {
    static final ConfigOption<String> URL = ConfigOptions.key("url").stringType().noDefaultValue();
    static final ConfigOption<String> DATABASE_NAME = ConfigOptions.key("database-name").stringType().defaultValue("default");
    static final ConfigOption<String> TABLE_NAME = ConfigOptions.key("table-name").stringType().noDefaultValue();
    static final ConfigOption<String> USERNAME = ConfigOptions.key("username").stringType().noDefaultValue();
    static final ConfigOption<String> PASSWORD = ConfigOptions.key("password").stringType().defaultValue("");
    static final ConfigOption<String> SINK_NAME = ConfigOptions.key("sink.name").stringType().noDefaultValue();
    static final ConfigOption<Guarantee> DELIVERY_GUARANTEE =
        ConfigOptions.key("sink.delivery-guarantee").enumType(Guarantee.class).defaultValue(Guarantee.EXACTLY_ONCE);
    static final ConfigOption<WriteMode> WRITE_MODE =
        ConfigOptions.key("sink.write-mode").enumType(WriteMode.class).defaultValue(WriteMode.RANDOM);
    static final ConfigOption<String> FORMAT = ConfigOptions.key("sink.format").stringType().defaultValue("typed");
    static final ConfigOption<Compression> COMPRESSION =
        ConfigOptions.key("sink.compression").enumType(Compression.class).defaultValue(Compression.NONE);
    static final ConfigOption<Duration> WRITE_IDLE =
        ConfigOptions.key("sink.write-idle").durationType().defaultValue(Duration.ofSeconds(10));
    static final ConfigOption<MemorySize> REPLAY_BYTES =
        ConfigOptions.key("sink.replay-bytes").memoryType().defaultValue(MemorySize.ofMebiBytes(16));
    static final ConfigOption<Duration> DEADLINE = ConfigOptions.key("sink.deadline").durationType().defaultValue(Duration.ofMinutes(2));
    static final ConfigOption<Views> VIEWS = ConfigOptions.key("sink.views").enumType(Views.class).defaultValue(Views.APPLY);
    static final ConfigOption<Older> RESTORE_OLDER =
        ConfigOptions.key("sink.restore-older").enumType(Older.class).defaultValue(Older.FAIL);
    static final ConfigOption<Unclaimed> UNCLAIMED_ROWS =
        ConfigOptions.key("sink.unclaimed-rows").enumType(Unclaimed.class).defaultValue(Unclaimed.FAIL);
    static final ConfigOption<String> VERSION_COLUMN = ConfigOptions.key("sink.version-column").stringType().noDefaultValue();
    static final ConfigOption<String> DELETED_COLUMN = ConfigOptions.key("sink.deleted-column").stringType().noDefaultValue();
    static final ConfigOption<String> IMMUTABLE_COLUMNS = ConfigOptions.key("sink.immutable-columns").stringType().defaultValue("");
    static final ConfigOption<Integer> QUORUM = ConfigOptions.key("sink.quorum").intType().defaultValue(0);
    static final ConfigOption<Integer> COPIES = ConfigOptions.key("sink.copies").intType().defaultValue(0);
    static final ConfigOption<Integer> COPIES_MIN = ConfigOptions.key("sink.copies-min").intType().defaultValue(0);
    static final ConfigOption<Nulls> NULLS = ConfigOptions.key("sink.nulls").enumType(Nulls.class).defaultValue(Nulls.FAIL);
    static final ConfigOption<BadRows> BAD_ROWS = ConfigOptions.key("sink.bad-rows").enumType(BadRows.class).defaultValue(BadRows.FAIL);
    static final ConfigOption<Integer> BATCH_ROWS = ConfigOptions.key("sink.batch-rows").intType().defaultValue(Integer.MAX_VALUE);
    static final ConfigOption<Duration> BATCH_INTERVAL = ConfigOptions.key("sink.batch-interval").durationType().noDefaultValue();
    static final ConfigOption<String> TRUST_STORE = ConfigOptions.key("ssl.truststore.location").stringType().noDefaultValue();
    static final ConfigOption<String> TRUST_STORE_PASSWORD = ConfigOptions.key("ssl.truststore.password").stringType().noDefaultValue();
    static final ConfigOption<String> KEY_STORE = ConfigOptions.key("ssl.keystore.location").stringType().noDefaultValue();
    static final ConfigOption<String> KEY_STORE_PASSWORD = ConfigOptions.key("ssl.keystore.password").stringType().noDefaultValue();
    static final ConfigOption<String> PROXY_HOST = ConfigOptions.key("proxy.host").stringType().noDefaultValue();
    static final ConfigOption<Integer> PROXY_PORT = ConfigOptions.key("proxy.port").intType().defaultValue(3128);
    static final String SETTINGS_PREFIX = "sink.settings.";

    enum Guarantee {
        EXACTLY_ONCE, AT_LEAST_ONCE;

        @Override
        public String toString() {
            return name().toLowerCase(Locale.ROOT).replace('_', '-');
        }
    }

    enum Compression { NONE, GZIP }

    enum Views { APPLY, SKIP }

    enum Older { FAIL, ALLOW }

    enum Unclaimed { FAIL, ROLLBACK }

    enum Nulls { FAIL, DEFAULT }

    enum BadRows { FAIL, SKIP }

    @Override
    public String factoryIdentifier() {
        return "chxa";
    }

    @Override
    public Set<ConfigOption<?>> requiredOptions() {
        return Set.of(URL, TABLE_NAME, SINK_NAME);
    }

    @Override
    public Set<ConfigOption<?>> optionalOptions() {
        return Set.of(DATABASE_NAME, USERNAME, PASSWORD, DELIVERY_GUARANTEE, WRITE_MODE, FORMAT, COMPRESSION, WRITE_IDLE, REPLAY_BYTES,
            DEADLINE, VIEWS, RESTORE_OLDER, VERSION_COLUMN, DELETED_COLUMN, QUORUM, NULLS, BAD_ROWS, BATCH_ROWS, BATCH_INTERVAL,
            COPIES, COPIES_MIN, UNCLAIMED_ROWS, IMMUTABLE_COLUMNS,
            TRUST_STORE, TRUST_STORE_PASSWORD, KEY_STORE, KEY_STORE_PASSWORD, PROXY_HOST, PROXY_PORT, FactoryUtil.SINK_PARALLELISM);
    }

    @Override
    public DynamicTableSink createDynamicTableSink(Context context) {
        FactoryUtil.TableFactoryHelper helper = FactoryUtil.createTableFactoryHelper(this, context);
        ReadableConfig options = helper.getOptions();
        // Any other format would need a parser in ClickHouse that reads exactly what Flink writes.
        if (!Set.of("typed", "row-binary", "json").contains(options.get(FORMAT))) {
            throw new ValidationException("sink.format is typed or json, not " + options.get(FORMAT)
                + ". For updates and deletes, use sink.version-column and sink.deleted-column");
        }
        EncodingFormat<SerializationSchema<RowData>> format = !options.get(FORMAT).equals("json") ? null
            : helper.discoverEncodingFormat(SerializationFormatFactory.class, FORMAT);
        helper.validateExcept(SETTINGS_PREFIX);
        boolean updates = options.getOptional(VERSION_COLUMN).isPresent();
        if (updates != options.getOptional(DELETED_COLUMN).isPresent() || updates && format != null) {
            throw new ValidationException("sink.version-column and sink.deleted-column belong together, and need the format typed");
        }
        ChxaSink.Builder<RowData> sink = builder(options);
        context.getCatalogTable().getOptions().forEach((key, value) -> {
            if (key.startsWith(SETTINGS_PREFIX)) {
                sink.setting(key.substring(SETTINGS_PREFIX.length()), value);
            }
        });
        return new ChxaTableSink(sink, format, context.getPhysicalRowDataType(), updates ? updates(context, options) : null,
            options.get(NULLS) == Nulls.DEFAULT, options.getOptional(FactoryUtil.SINK_PARALLELISM).orElse(null),
            new Shuffle(context.getConfiguration()));
    }

    private static ChxaSink.Builder<RowData> builder(ReadableConfig options) {
        ChxaSink.Builder<RowData> sink = ChxaSink.<RowData>builder().url(options.get(URL)).databaseName(options.get(DATABASE_NAME))
            .tableName(options.get(TABLE_NAME)).sinkName(options.get(SINK_NAME)).writeMode(options.get(WRITE_MODE))
            .writeIdle(options.get(WRITE_IDLE)).deadline(options.get(DEADLINE))
            .replayBytes((int) Math.min(Integer.MAX_VALUE, options.get(REPLAY_BYTES).getBytes()))
            .versionColumn(options.get(VERSION_COLUMN)).quorum(options.get(QUORUM))
            .copies(options.get(COPIES)).copiesMin(options.get(COPIES_MIN))
            .batchRows(options.get(BATCH_ROWS)).batchInterval(options.get(BATCH_INTERVAL))
            .trustStore(options.get(TRUST_STORE), options.get(TRUST_STORE_PASSWORD))
            .keyStore(options.get(KEY_STORE), options.get(KEY_STORE_PASSWORD)).proxy(options.get(PROXY_HOST), options.get(PROXY_PORT));
        if (options.get(BAD_ROWS) == BadRows.SKIP) {
            sink.skipBadRows();
        }
        if (options.getOptional(USERNAME).isPresent() || !options.get(PASSWORD).isEmpty()) {
            sink.credentials(options.getOptional(USERNAME).orElse("default"), options.get(PASSWORD));
        }
        if (options.get(DELIVERY_GUARANTEE) == Guarantee.AT_LEAST_ONCE) {
            sink.atLeastOnce();
        }
        if (options.get(COMPRESSION) == Compression.GZIP) {
            sink.gzip();
        }
        if (options.get(VIEWS) == Views.SKIP) {
            sink.skipViews();
        }
        if (options.get(RESTORE_OLDER) == Older.ALLOW) {
            sink.restoreOlder();
        }
        if (options.get(UNCLAIMED_ROWS) == Unclaimed.ROLLBACK) {
            sink.rollBackUnclaimedRows();
        }
        sink.sharesName = true;
        return sink;
    }

    private static Updates updates(Context context, ReadableConfig options) {
        List<String> key = context.getCatalogTable().getResolvedSchema().getPrimaryKey().map(one -> one.getColumns()).orElse(List.of());
        return new Updates(key, options.get(DELETED_COLUMN), Stream.of(options.get(IMMUTABLE_COLUMNS).split(","))
            .map(String::strip).filter(name -> !name.isEmpty()).collect(Collectors.toList()));
    }
}
