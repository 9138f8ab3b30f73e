// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.RowBinary;
import chxa.client.TableSchema;
import java.time.Duration;
import java.util.Arrays;
import java.util.stream.IntStream;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.Projection;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.sink.SinkV2Provider;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.utils.ProjectedRowData;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.types.RowKind;

/** Compares the two tables when the job is planned, and makes the encoder that fits. */
final class ChxaTableSink implements DynamicTableSink {
    private static final Duration DEADLINE = Duration.ofSeconds(10);

    private final ChxaSink.Builder<RowData> sink;
    private final EncodingFormat<SerializationSchema<RowData>> format; // null: the sink's own
    private final DataType rowType;
    private final Updates updates; // null: the table takes inserts only
    private final boolean nullIsDefault;
    private final Integer parallelism;
    private final Shuffle shuffle;

    ChxaTableSink(ChxaSink.Builder<RowData> sink, EncodingFormat<SerializationSchema<RowData>> format, DataType rowType,
        Updates updates, boolean nullIsDefault, Integer parallelism, Shuffle shuffle) {
        this.sink = sink;
        this.format = format;
        this.rowType = rowType;
        this.updates = updates;
        this.nullIsDefault = nullIsDefault;
        this.parallelism = parallelism;
        this.shuffle = shuffle;
    }

    @Override
    public ChangelogMode getChangelogMode(ChangelogMode requested) {
        return updates == null || requested.containsOnly(RowKind.INSERT) ? ChangelogMode.insertOnly() : ChangelogMode.newBuilder()
            .addContainedKind(RowKind.INSERT).addContainedKind(RowKind.UPDATE_AFTER).addContainedKind(RowKind.DELETE).build();
    }

    @Override
    public SinkRuntimeProvider getSinkRuntimeProvider(Context context) {
        int[] fields = writtenFields(context);
        DataType written = Projection.of(fields).project(rowType);
        if (format == null) {
            SqlRows rows = new SqlRows((RowType) rowType.getLogicalType(), fields, updates == null ? null : updates.deletedColumn, nullIsDefault);
            sink.updates = updates == null ? null : updates.writing(DataType.getFieldNames(written));
            check(rows, context.isBounded());
            sink.rows = rows;
        } else {
            if (LogicalTypeChecks.hasNested(written.getLogicalType(), type -> type.is(LogicalTypeFamily.BINARY_STRING))) {
                throw new ValidationException("Flink's format json writes bytes in Base64, and ClickHouse would store that text. "
                    + "Leave out sink.format");
            }
            sink.columns(DataType.getFieldNames(written).toArray(new String[0])).format("JSONEachRow")
                .encoder(new Formatted(format.createRuntimeEncoder(context, written), fields));
        }
        ChxaSink<RowData> built = sink.build();
        SinkNames.planned(built);
        return SinkV2Provider.of(built, parallelism);
    }

    /** Those that the INSERT names. Flink fills the others with NULL, and ClickHouse has defaults for them. */
    @SuppressWarnings("deprecation") // its successor is an interface that Flink 1.20 lacks
    private int[] writtenFields(Context context) {
        return context.getTargetColumns().filter(paths -> paths.length > 0)
            .map(paths -> Arrays.stream(paths).mapToInt(path -> path[0]).distinct().sorted())
            .orElse(IntStream.range(0, rowType.getChildren().size())).toArray();
    }

    @Override
    public DynamicTableSink copy() {
        return new ChxaTableSink(sink, format, rowType, updates, nullIsDefault, parallelism, shuffle);
    }

    @Override
    public String asSummaryString() {
        return "chxa";
    }

    // ---- the two tables ----

    private void check(SqlRows rows, boolean isBatch) {
        try {
            sink.checkSinkName();
            ChxaClient client = sink.client(DEADLINE);
            client.sink(sink.sinkName + ".0"); // fails if the address is ClickHouse's, which knows the columns too
            client.requireOneCluster();
            TableSchema table = TableSchema.read(client, sink.databaseName, sink.tableName);
            if (sink.updates != null) {
                sink.updates.check(client, table, sink);
                route(client, isBatch);
            }
            sink.bind(rows, table);
        } catch (ChxaException e) {
            throw new ValidationException("cannot read the columns of " + sink.table() + ": " + e.getMessage(), e);
        } catch (IllegalArgumentException e) {
            throw new ValidationException(e.getMessage());
        }
    }

    /** A batch job has only inserts, and they have no order that a shuffle could keep. */
    private void route(ChxaClient client, boolean isBatch) throws ChxaException {
        boolean mayShuffle = !isBatch && !shuffle.isOff();
        String whyNot = mayShuffle ? shuffle.whyNot(client, sink.sinkName) : null;
        sink.keyHash = mayShuffle && whyNot == null ? new KeyHash((RowType) rowType.getLogicalType(), updates.primaryKey) : null;
        sink.whyUnkeyed = shuffle.isForced() ? null : whyNot;
    }

    /** Rows in one of Flink's own formats, a line each. */
    private static final class Formatted implements RowEncoder<RowData> {
        private static final long serialVersionUID = 1;
        private static final byte[] NEWLINE = {'\n'};

        private final SerializationSchema<RowData> schema;
        private final int[] fields;
        private transient ProjectedRowData written;

        Formatted(SerializationSchema<RowData> schema, int[] fields) {
            this.schema = schema;
            this.fields = fields;
        }

        @Override
        public void open(SerializationSchema.InitializationContext context) throws Exception {
            schema.open(context);
            written = ProjectedRowData.from(fields);
        }

        @Override
        public void encode(RowData record, RowBinary row) {
            row.raw(schema.serialize(written.replaceRow(record))).raw(NEWLINE);
        }
    }
}
