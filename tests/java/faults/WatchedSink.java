// SPDX-License-Identifier: Apache-2.0
package faults;

import chxa.flink.ChxaSink;
import chxa.flink.Committable;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.SupportsCommitter;
import org.apache.flink.api.connector.sink2.SupportsWriterState;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.core.io.SimpleVersionedSerializer;
import org.apache.flink.streaming.api.connector.sink2.CommittableMessage;
import org.apache.flink.streaming.api.connector.sink2.SupportsPreCommitTopology;
import org.apache.flink.streaming.api.connector.sink2.SupportsPreWriteTopology;
import org.apache.flink.streaming.api.datastream.DataStream;

/** A ChxaSink with places for faults: "after prepareCommit", "before commit", "after commit". */
public final class WatchedSink<T>
    implements Sink<T>, SupportsPreWriteTopology<T>, SupportsCommitter<Committable>, SupportsWriterState<T, String>,
    SupportsPreCommitTopology<Committable, Committable> {
    private static final long serialVersionUID = 1;
    private final ChxaSink<T> sink;

    public WatchedSink(ChxaSink<T> sink) {
        this.sink = sink;
    }

    @Override
    public DataStream<T> addPreWriteTopology(DataStream<T> rows) {
        return sink.addPreWriteTopology(rows);
    }

    @Override
    public DataStream<CommittableMessage<Committable>> addPreCommitTopology(
        DataStream<CommittableMessage<Committable>> prepared) {
        return sink.addPreCommitTopology(prepared);
    }

    @Override
    public SimpleVersionedSerializer<Committable> getWriteResultSerializer() {
        return sink.getWriteResultSerializer();
    }

    @Override
    public SinkWriter<T> createWriter(WriterInitContext context) throws IOException {
        return restoreWriter(context, List.of());
    }

    @Override
    @SuppressWarnings("unchecked")
    public StatefulSinkWriter<T, String> restoreWriter(WriterInitContext context, Collection<String> state) throws IOException {
        return (StatefulSinkWriter<T, String>) Fault.watch(sink.restoreWriter(context, state),
            StatefulSinkWriter.class, CommittingSinkWriter.class);
    }

    @Override
    @SuppressWarnings("unchecked")
    public Committer<Committable> createCommitter(CommitterInitContext context) {
        return (Committer<Committable>) Fault.watch(sink.createCommitter(context), Committer.class);
    }

    @Override
    public SimpleVersionedSerializer<String> getWriterStateSerializer() {
        return sink.getWriterStateSerializer();
    }

    @Override
    public SimpleVersionedSerializer<Committable> getCommittableSerializer() {
        return sink.getCommittableSerializer();
    }
}
