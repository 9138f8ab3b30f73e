// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.io.Serializable;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.api.connector.sink2.InitContext;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.configuration.ExecutionOptions;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.InputFormatOperatorFactory;
import org.apache.flink.streaming.api.transformations.LegacySourceTransformation;
import org.apache.flink.streaming.api.transformations.SourceTransformation;
import org.apache.flink.streaming.api.transformations.WithBoundedness;

/** What the sink learns about its job while Flink puts that together. The tasks cannot find it out. */
final class JobKind implements Serializable {
    private static final long serialVersionUID = 1;

    /** Not positive if the job makes no checkpoints. */
    long checkpointIntervalMs;
    long checkpointTimeoutMs;
    /** Whether it was submitted with a checkpoint or savepoint, even if that has nothing for this sink. */
    boolean isRestored;
    /** Whether any failure restarts all writers together with their committer. In batch mode, it does not. */
    boolean isPipelined;
    /** See {@link Lineage}. */
    boolean isOneOff;
    /** Whether it has a {@link FinalCommit}. */
    boolean commitsAtEnd;
    private boolean mayEnd;
    private final long random = ThreadLocalRandom.current().nextLong();

    /**
     * Looks at the job of these rows.
     *
     * @param sharesName whether other jobs get the sink's name without asking for it, as from an SQL table
     */
    void read(DataStream<?> rows, boolean sharesName) {
        StreamExecutionEnvironment job = rows.getExecutionEnvironment();
        isPipelined = !isBatch(job);
        // In batch mode, Flink ignores an interval, which may well come from the cluster's configuration.
        checkpointIntervalMs = isPipelined ? job.getCheckpointConfig().getCheckpointInterval() : -1;
        checkpointTimeoutMs = job.getCheckpointConfig().getCheckpointTimeout();
        isRestored = job.getConfiguration().getOptional(StateRecoveryOptions.SAVEPOINT_PATH).isPresent();
        List<Transformation<?>> sources = rows.getTransformation().getTransitivePredecessors().stream()
            .filter(WithBoundedness.class::isInstance).collect(Collectors.toList());
        // A source of Flink's older interface calls itself unbounded, even if it ends.
        mayEnd = sources.stream().noneMatch(source -> source instanceof SourceTransformation && !ends(source));
        isOneOff = !isRestored && (!hasCheckpoints() || sharesName && sources.stream().allMatch(JobKind::ends));
    }

    /** In the automatic mode, Flink goes by all sources of the job, and not only by those of this sink. */
    private static boolean isBatch(StreamExecutionEnvironment job) {
        RuntimeExecutionMode mode = job.getConfiguration().get(ExecutionOptions.RUNTIME_MODE);
        return mode == RuntimeExecutionMode.BATCH || mode == RuntimeExecutionMode.AUTOMATIC
            && job.getTransformations().stream().flatMap(step -> step.getTransitivePredecessors().stream())
                .filter(WithBoundedness.class::isInstance)
                .allMatch(source -> ((WithBoundedness) source).getBoundedness() == Boundedness.BOUNDED);
    }

    /** VALUES in a streaming job is an input format, and does not say that it is bounded. */
    private static boolean ends(Transformation<?> source) {
        return ((WithBoundedness) source).getBoundedness() == Boundedness.BOUNDED
            || source instanceof LegacySourceTransformation
            && ((LegacySourceTransformation<?>) source).getOperatorFactory() instanceof InputFormatOperatorFactory;
    }

    boolean hasCheckpoints() {
        return checkpointIntervalMs > 0;
    }

    /**
     * Whether Flink would commit each subtask's rows as soon as that subtask ends. The cure changes the ids of the
     * sink's operators, so a job that is restored, or that only a savepoint can end, stays without it.
     */
    boolean needsFinalCommit() {
        return isOneOff && !hasCheckpoints() && mayEnd;
    }

    /** The lineage of a task without state. One sink may be put into several jobs, so the job's id counts too. */
    String newLineage(InitContext task) {
        return Lineage.draw(random ^ task.getJobInfo().getJobId().getLowerPart(), isOneOff);
    }
}
