// SPDX-License-Identifier: Apache-2.0

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.flink.api.common.functions.util.ListCollector;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.Source;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.api.connector.source.SourceSplit;
import org.apache.flink.api.connector.source.SplitEnumerator;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.ScanTableSource;
import org.apache.flink.table.connector.source.SourceProvider;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.DynamicTableSourceFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.runtime.typeutils.RowDataSerializer;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.RowType;

/**
 * 'connector' = 'inboxes': a source whose subtask N emits the lines of the file PATH/N, and then deletes it. So a test
 * chooses the subtask of each change. Odd subtasks emit rows in Flink's binary form, and even ones as objects.
 */
public final class Inboxes implements DynamicTableSourceFactory {
    private static final ConfigOption<String> PATH = ConfigOptions.key("path").stringType().noDefaultValue();

    @Override
    public String factoryIdentifier() {
        return "inboxes";
    }

    @Override
    public Set<ConfigOption<?>> requiredOptions() {
        return Set.of(PATH, FactoryUtil.FORMAT);
    }

    @Override
    public Set<ConfigOption<?>> optionalOptions() {
        return Set.of();
    }

    @Override
    public DynamicTableSource createDynamicTableSource(Context context) {
        FactoryUtil.TableFactoryHelper helper = FactoryUtil.createTableFactoryHelper(this, context);
        DecodingFormat<DeserializationSchema<RowData>> format =
            helper.discoverDecodingFormat(DeserializationFormatFactory.class, FactoryUtil.FORMAT);
        DataType type = context.getPhysicalRowDataType();
        return new ScanTableSource() {
            @Override
            public ChangelogMode getChangelogMode() {
                return format.getChangelogMode();
            }

            @Override
            public ScanRuntimeProvider getScanRuntimeProvider(ScanContext scan) {
                return SourceProvider.of(new Folder(helper.getOptions().get(PATH), (RowType) type.getLogicalType(),
                    format.createRuntimeDecoder(scan, type)));
            }

            @Override
            public DynamicTableSource copy() {
                return this;
            }

            @Override
            public String asSummaryString() {
                return "inboxes";
            }
        };
    }

    /** It has no splits. */
    private static final class Folder implements Source<RowData, SourceSplit, Boolean> {
        private static final long serialVersionUID = 1;

        private final String path;
        private final RowType type;
        private final DeserializationSchema<RowData> schema;

        Folder(String path, RowType type, DeserializationSchema<RowData> schema) {
            this.path = path;
            this.type = type;
            this.schema = schema;
        }

        @Override
        public Boundedness getBoundedness() {
            return Boundedness.CONTINUOUS_UNBOUNDED;
        }

        @Override
        public SourceReader<RowData, SourceSplit> createReader(SourceReaderContext context) throws Exception {
            schema.open(null);
            return new Reader(this, context.getIndexOfSubtask());
        }

        @Override
        public SplitEnumerator<SourceSplit, Boolean> createEnumerator(SplitEnumeratorContext<SourceSplit> context) {
            return new Idle();
        }

        @Override
        public SplitEnumerator<SourceSplit, Boolean> restoreEnumerator(SplitEnumeratorContext<SourceSplit> context,
            Boolean state) {
            return new Idle();
        }

        @Override
        public SimpleVersionedSerializer<SourceSplit> getSplitSerializer() {
            return new Constant<>(null);
        }

        @Override
        public SimpleVersionedSerializer<Boolean> getEnumeratorCheckpointSerializer() {
            return new Constant<>(true);
        }
    }

    private static final class Reader implements SourceReader<RowData, SourceSplit> {
        private final Folder folder;
        private final Path inbox;
        private final RowDataSerializer binary; // null: it emits objects

        Reader(Folder folder, int subtask) {
            this.folder = folder;
            inbox = Path.of(folder.path, Integer.toString(subtask));
            binary = subtask % 2 == 0 ? null : new RowDataSerializer(folder.type);
        }

        @Override
        public InputStatus pollNext(ReaderOutput<RowData> output) throws Exception {
            if (Files.exists(inbox)) {
                List<RowData> rows = new ArrayList<>();
                for (String line : Files.readAllLines(inbox)) {
                    folder.schema.deserialize(line.getBytes(StandardCharsets.UTF_8), new ListCollector<>(rows));
                }
                Files.delete(inbox);
                rows.forEach(row -> output.collect(binary == null ? row : binary.toBinaryRow(row).copy()));
            }
            return InputStatus.NOTHING_AVAILABLE;
        }

        @Override
        public CompletableFuture<Void> isAvailable() {
            return new CompletableFuture<Void>().completeOnTimeout(null, 50, TimeUnit.MILLISECONDS);
        }

        @Override
        public List<SourceSplit> snapshotState(long checkpoint) {
            return List.of();
        }

        @Override
        public void start() {
        }

        @Override
        public void addSplits(List<SourceSplit> splits) {
        }

        @Override
        public void notifyNoMoreSplits() {
        }

        @Override
        public void close() {
        }
    }

    private static final class Idle implements SplitEnumerator<SourceSplit, Boolean> {
        @Override
        public Boolean snapshotState(long checkpoint) {
            return true;
        }

        @Override
        public void start() {
        }

        @Override
        public void handleSplitRequest(int subtask, String host) {
        }

        @Override
        public void addSplitsBack(List<SourceSplit> splits, int subtask) {
        }

        @Override
        public void addReader(int subtask) {
        }

        @Override
        public void close() {
        }
    }

    private static final class Constant<T> implements SimpleVersionedSerializer<T> {
        private final T value;

        Constant(T value) {
            this.value = value;
        }

        @Override
        public int getVersion() {
            return 1;
        }

        @Override
        public byte[] serialize(T ignored) {
            return new byte[1];
        }

        @Override
        public T deserialize(int version, byte[] bytes) {
            return value;
        }
    }
}
