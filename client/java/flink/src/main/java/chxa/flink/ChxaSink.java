// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.TableSchema;
import chxa.client.WriteMode;
import java.io.IOException;
import java.io.Serializable;
import java.time.Duration;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.api.connector.sink2.SupportsWriterState;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.configuration.ExternalizedCheckpointRetention;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.connector.sink2.SupportsPreCommitTopology;
import org.apache.flink.streaming.api.connector.sink2.SupportsPreWriteTopology;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.KeyedStream;
import org.apache.flink.streaming.api.environment.CheckpointConfig;
import org.apache.flink.streaming.api.transformations.PartitionTransformation;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Writes a stream into one table of ClickHouse, or many, every row exactly once.
 *
 * <p>Each subtask has one transaction per checkpoint, and writes it in batches. The rows are prepared with the
 * checkpoint, and appear when it is complete. {@link Takeover} tells how a restarted job recovers, and
 * {@link FinalCommit} how a job without checkpoints ends.
 *
 * <p>The same class runs on Flink 1.20 and 2.x.
 */
public final class ChxaSink<T>
    implements Sink<T>, SupportsPreWriteTopology<T>, SupportsCommitter<Committable>, SupportsWriterState<T, String>,
    SupportsPreCommitTopology<Committable, Committable> {
    private static final long serialVersionUID = 1;
    private static final Logger LOG = LoggerFactory.getLogger(ChxaSink.class);

    final Builder<T> options;
    final JobKind job = new JobKind();
    /** Whether all rows of a key are known to reach one subtask. */
    boolean isKeyed;

    private ChxaSink(Builder<T> options) {
        this.options = options;
    }

    public static <T> Builder<T> builder() {
        return new Builder<>();
    }

    /** Called when the job is put together. The rows go on as they are, unless they need a {@link Shuffle}. */
    @Override
    public DataStream<T> addPreWriteTopology(DataStream<T> rows) {
        SinkNames.requireUnique(this, rows.getExecutionEnvironment());
        CheckpointConfig checkpoints = rows.getExecutionEnvironment().getCheckpointConfig();
        job.read(rows, options.sharesName);
        if (options.exactlyOnce && !job.hasCheckpoints() && job.isPipelined) {
            LOG.warn("{}: this job makes no checkpoints, so its rows appear only when it ends. Set execution.checkpointing.interval",
                options.sinkName);
        }
        if (job.hasCheckpoints() && !job.isOneOff
            && checkpoints.getExternalizedCheckpointRetention() != ExternalizedCheckpointRetention.RETAIN_ON_CANCELLATION) {
            LOG.warn("{}: Flink deletes this job's checkpoints when it is cancelled, and you could not restore it. Set "
                + "execution.checkpointing.dir, and execution.checkpointing.externalized-checkpoint-retention to "
                + "RETAIN_ON_CANCELLATION", options.sinkName);
        }
        DataStream<T> routed = options.keyHash == null ? rows : rows.keyBy(options.keyHash, Types.INT);
        isKeyed = routed instanceof KeyedStream;
        if (options.versionColumn != null) {
            alignCheckpoints(routed);
        }
        return routed;
    }

    /**
     * A CDC source sends updates once a checkpoint has passed its snapshot. An unaligned one passes rows that are still on their way,
     * so an update from another subtask could overtake its row.
     */
    private static void alignCheckpoints(DataStream<?> rows) {
        for (Transformation<?> step : rows.getTransformation().getTransitivePredecessors()) {
            if (step instanceof PartitionTransformation) {
                ((PartitionTransformation<?>) step).getPartitioner().disableUnalignedCheckpoints();
            }
        }
    }

    @Override
    public DataStream<CommittableMessage<Committable>> addPreCommitTopology(DataStream<CommittableMessage<Committable>> prepared) {
        job.commitsAtEnd = options.exactlyOnce && job.needsFinalCommit();
        return job.commitsAtEnd ? prepared.global() : prepared;
    }

    @Override
    public StatefulSinkWriter<T, String> createWriter(WriterInitContext context) throws IOException {
        return restoreWriter(context, Collections.emptyList());
    }

    @Override
    public StatefulSinkWriter<T, String> restoreWriter(WriterInitContext context, Collection<String> lineages) throws IOException {
        return new ChxaWriter<>(this, context, lineages);
    }

    @Override
    public Committer<Committable> createCommitter(CommitterInitContext context) {
        return new ChxaCommitter(this, context);
    }

    @Override
    public SimpleVersionedSerializer<Committable> getWriteResultSerializer() {
        return getCommittableSerializer();
    }

    @Override
    public SimpleVersionedSerializer<Committable> getCommittableSerializer() {
        return new TextSerializer<>(Committable::fromText);
    }

    @Override
    public SimpleVersionedSerializer<String> getWriterStateSerializer() {
        return new TextSerializer<>(text -> text);
    }

    /** The options of a sink. {@code 'connector' = 'chxa'} in SQL has the same ones; the README explains them. */
    public static final class Builder<T> implements Serializable, Cloneable {
        private static final long serialVersionUID = 1;

        String url;
        private String username;
        private String password;
        String databaseName = "default";
        String tableName; // null: tableOf chooses it
        KeySelector<T, String> tableOf;
        private String[] columns = {};
        String versionColumn;
        Updates updates; // null: the sink sends none
        KeySelector<T, Integer> keyHash; // null: the sink does not shuffle
        /** Why the rows of a key may reach several subtasks, and what to do about that; null: they cannot. */
        String whyUnkeyed = "the stream is not keyed. Put keyBy, with the columns of the table's ORDER BY, right before sinkTo. "
            + "If each key stays at one subtask anyway, call partitionedByKey() instead";
        String format = "RowBinary";
        private WriteMode writeMode = WriteMode.RANDOM;
        Duration deadline = Duration.ofMinutes(2);
        int replayBytes = 16 << 20;
        LinkedHashMap<String, String> parameters = new LinkedHashMap<>();
        String sinkName;
        boolean sharesName; // with every job that uses the same table in SQL
        TableEncoder<T> rows;
        boolean exactlyOnce = true;
        boolean gzip;
        boolean restoreOlder;
        boolean rollsBackUnclaimed;
        Duration writeIdle = Duration.ofSeconds(10);
        int quorum;
        private int copies;
        private int copiesMin;
        int batchRows = Integer.MAX_VALUE;
        Duration batchInterval; // null: none
        boolean skipsBadRows;
        BadRowHandler<T> badRowHandler; // null: none
        private String trustStore;
        private String trustStorePassword;
        private String keyStore;
        private String keyStorePassword;
        private String proxyHost;
        private int proxyPort;

        private Builder() {
        }

        /** The addresses of the nodes, with commas between them. Required. */
        public Builder<T> url(String urls) {
            url = urls;
            return this;
        }

        /** The user of ClickHouse, if it is not {@code default} without a password. */
        public Builder<T> credentials(String username, String password) {
            this.username = username;
            this.password = password;
            return this;
        }

        /** The default is {@code default}. */
        public Builder<T> databaseName(String name) {
            databaseName = name;
            return this;
        }

        /** This or {@link #tableOf} is required. */
        public Builder<T> tableName(String name) {
            tableName = name;
            return this;
        }

        /**
         * Names the table of each record, in {@link #databaseName}. The tables share a subtask's transactions, and its
         * {@link #replayBytes}. A record without an existing table is a bad row. It needs a mapper, or a {@link #format} of text.
         */
        public Builder<T> tableOf(KeySelector<T, String> name) {
            tableOf = name;
            return this;
        }

        /** The columns that the encoder writes, in its order. Without them it writes all columns, in the table's order. */
        public Builder<T> columns(String... names) {
            columns = names;
            return this;
        }

        /**
         * A column that the sink fills by itself: {@code UInt64}, larger in a row that was written later. Tables of the engine
         * {@code ReplacingMergeTree} keep the latest row by it. The encoder does not write it, and {@link #columns} does not name it.
         *
         * <p>Only the versions of one subtask are in order, so a sink with several needs a stream that is keyed by the table's ORDER BY.
         */
        public Builder<T> versionColumn(String name) {
            versionColumn = name;
            return this;
        }

        /** Promises that all rows of a key reach one subtask without a {@code keyBy}, as from a Kafka topic that is partitioned by it. */
        public Builder<T> partitionedByKey() {
            whyUnkeyed = null;
            return this;
        }

        /**
         * The name under which chxad knows this sink: 1-120 characters of {@code A-Z a-z 0-9 . _ -}. Required.
         *
         * <p>No other running sink may have it, and it must stay the same when the job is restored.
         */
        public Builder<T> sinkName(String name) {
            sinkName = name;
            return this;
        }

        /** Gives the values by the names of their columns. This or {@link #encoder} is required. */
        public Builder<T> mapper(RowMapper<T> mapper) {
            rows = mapper == null ? null : new ByName<>(mapper);
            return this;
        }

        /** Writes the values in the order of {@link #columns}, as the bytes that ClickHouse reads. This is the fastest way. */
        public Builder<T> encoder(RowEncoder<T> rowEncoder) {
            rows = rowEncoder == null ? null : new ByPosition<>(rowEncoder);
            return this;
        }

        /** The format of what the encoder writes, if it uses {@code RowBinary.raw}: {@code JSONEachRow}, {@code CSV}. */
        public Builder<T> format(String name) {
            format = name;
            return this;
        }

        /** Publishes each batch when it is sent, and before the checkpoint is complete. The rows appear sooner, and may double after a failure. */
        public Builder<T> atLeastOnce() {
            exactlyOnce = false;
            return this;
        }

        /** Which node takes the next transaction. The default is random. */
        public Builder<T> writeMode(WriteMode mode) {
            writeMode = mode;
            return this;
        }

        /** Compresses the rows on their way to chxad. */
        public Builder<T> gzip() {
            gzip = true;
            return this;
        }

        /** A batch that got no row for this long is sent. The default is 10 seconds. */
        public Builder<T> writeIdle(Duration duration) {
            writeIdle = duration;
            return this;
        }

        /** A batch is sent when it has this length, which counts as 1 MiB at least, and as 256 MiB at most. The default is 16 MiB. */
        public Builder<T> replayBytes(int bytes) {
            replayBytes = bytes;
            return this;
        }

        /** A batch is sent when it has this many rows. The default is no limit. */
        public Builder<T> batchRows(int count) {
            batchRows = count;
            return this;
        }

        /** A batch is sent when its first row is this old. The default is null: at the next checkpoint. */
        public Builder<T> batchInterval(Duration duration) {
            batchInterval = duration;
            return this;
        }

        /** A commit is done when this many replicas have the rows. The default is 0: the node's own replica is enough. */
        public Builder<T> quorum(int replicas) {
            quorum = replicas;
            return this;
        }

        /** With 2, the rows of a checkpoint are on two machines, and outlive one of them. The default is 0: the node's setting. */
        public Builder<T> copies(int count) {
            copies = count;
            return this;
        }

        /** With 1, the job goes on with one copy while there is no second node. The default is 0: the node's setting. */
        public Builder<T> copiesMin(int count) {
            copiesMin = count;
            return this;
        }

        /** Leaves out rows that do not fit, or that ClickHouse refuses, and logs them. Otherwise such a row fails the job. */
        public Builder<T> skipBadRows() {
            skipsBadRows = true;
            return this;
        }

        /** The same, and the handler hears of each. The sink keeps a batch's records for it, so do not reuse them. */
        public Builder<T> skipBadRows(BadRowHandler<T> handler) {
            badRowHandler = handler;
            return skipBadRows();
        }

        /** Trusts the CAs in this file instead of the JVM's: PEM, PKCS #12 or JKS. Each TaskManager needs it. The password may be null. */
        public Builder<T> trustStore(String path, String password) {
            trustStore = path;
            trustStorePassword = password;
            return this;
        }

        /** Shows the certificate in this file to nodes that require one: PKCS #12 or JKS. Each TaskManager needs it. */
        public Builder<T> keyStore(String path, String password) {
            keyStore = path;
            keyStorePassword = password;
            return this;
        }

        /** Reaches the nodes through an HTTP proxy. */
        public Builder<T> proxy(String host, int port) {
            proxyHost = host;
            proxyPort = port;
            return this;
        }

        /** How long a request is repeated before the job fails and restarts. The default is 2 minutes. */
        public Builder<T> deadline(Duration duration) {
            deadline = duration;
            return this;
        }

        /** The table's materialized views do not see the rows. */
        public Builder<T> skipViews() {
            return setting("views", "skip");
        }

        /** Accepts a checkpoint that is older than what is committed. The rows since then will be there twice. */
        public Builder<T> restoreOlder() {
            restoreOlder = true;
            return this;
        }

        /** A start without state rolls back an earlier job's prepared rows, instead of failing. The source must read them again. */
        public Builder<T> rollBackUnclaimedRows() {
            rollsBackUnclaimed = true;
            return this;
        }

        /** A setting of ClickHouse for the INSERT. */
        public Builder<T> setting(String name, String value) {
            parameters.put(name, value);
            return this;
        }

        /** The sink, which does not change when this builder does. */
        public ChxaSink<T> build() {
            Objects.requireNonNull(tableOf == null ? tableName : tableOf, "tableName or tableOf is required");
            Objects.requireNonNull(rows, "a mapper or an encoder is required");
            checkSinkName();
            if (quorum < 0 || batchRows < 1 || writeIdle.toMillis() < 1 || batchInterval != null && batchInterval.toMillis() < 1) {
                throw new IllegalArgumentException("quorum must not be negative; batchRows, batchInterval and writeIdle must be positive");
            }
            if (rows instanceof ByName && (columns.length > 0 || !format.equals("RowBinary"))) {
                throw new IllegalArgumentException("columns and format are for an encoder: a mapper names its columns itself");
            }
            if (tableOf != null && (tableName != null || rows instanceof ByPosition && format.startsWith("RowBinary"))) {
                throw new IllegalArgumentException("tableOf takes the place of tableName, and needs a mapper or a format of text");
            }
            if (versionColumn != null && columns.length == 0 && rows instanceof ByPosition) {
                throw new IllegalArgumentException("versionColumn needs columns: the names of the others");
            }
            connection(deadline).build(); // without the stores, which need not be on this machine
            return new ChxaSink<>(copy());
        }

        /** The same options for one of the tables of {@link #tableOf}. */
        Builder<T> forTable(String name) {
            return copy().tableName(name);
        }

        private Builder<T> copy() {
            try {
                @SuppressWarnings("unchecked")
                Builder<T> copy = (Builder<T>) clone();
                copy.parameters = new LinkedHashMap<>(parameters);
                return copy;
            } catch (CloneNotSupportedException e) {
                throw new AssertionError(e);
            }
        }

        String table() {
            return ChxaClient.quote(databaseName) + "." + (tableName == null ? "*" : ChxaClient.quote(tableName));
        }

        /** Those of an encoder, and the sink's own. */
        List<String> allColumns() {
            return Stream.concat(Stream.of(columns), Stream.ofNullable(versionColumn)).collect(Collectors.toList());
        }

        /** For messages, and for an encoder's rows if the table cannot be read. */
        String insert() {
            if (!(rows instanceof ByPosition)) {
                return "INSERT INTO " + table();
            }
            String names = allColumns().stream().map(ChxaClient::quote).collect(Collectors.joining(", "));
            return "INSERT INTO " + table() + (names.isEmpty() ? "" : " (" + names + ")") + " FORMAT " + format;
        }

        /** As {@link TableEncoder#bind}, with the sink's own column checked. */
        TableEncoder.Bound<T> bind(TableEncoder<T> encoder, TableSchema table) {
            Object version = table == null || versionColumn == null ? "UInt64" : table.columns().get(versionColumn);
            if (!String.valueOf(version).matches("U?Int64")) {
                throw new IllegalArgumentException("the version column " + versionColumn + " of " + table() + " must be UInt64, and is "
                    + (version == null ? "not there" : version));
            }
            return encoder.bind(table, this);
        }

        ChxaClient client(Duration deadline) {
            return connection(deadline).trustStore(trustStore, trustStorePassword).keyStore(keyStore, keyStorePassword).build();
        }

        void checkSinkName() {
            if (sinkName == null || !sinkName.matches("[A-Za-z0-9._-]{1,120}")) {
                throw new IllegalArgumentException("sinkName must have 1-120 characters of A-Z a-z 0-9 . _ -, not \"" + sinkName + "\"");
            }
        }

        private ChxaClient.Builder connection(Duration deadline) {
            ChxaClient.Builder client = ChxaClient.builder(Objects.requireNonNull(url, "url is required"))
                .writeMode(writeMode).deadline(deadline).copies(copies).copiesMin(copiesMin)
                .onRetry(text -> LOG.warn("{}: {}", sinkName, text));
            if (username != null) {
                client.user(username, password);
            }
            return proxyHost == null ? client : client.proxy(proxyHost, proxyPort);
        }
    }
}
