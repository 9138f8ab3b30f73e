// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.transformations.SinkTransformation;

/**
 * Refuses a job with two sinks of one name before it is submitted: they would fence each other.
 *
 * <p>The environment of a DataStream job lists its sinks. That of an SQL job does not, but the order of events tells:
 * one thread first plans all sinks of a job, and then puts them into its graph. A sink of an earlier job was in its
 * graph before this one was planned.
 */
final class SinkNames {
    /** For each sink that this thread has planned: the names of those that it has put into a graph since then. */
    private static final ThreadLocal<Map<ChxaSink<?>, Set<String>>> PLANNED = ThreadLocal.withInitial(WeakHashMap::new);

    private SinkNames() {
    }

    /** Flink's planner has got this sink. */
    static void planned(ChxaSink<?> sink) {
        PLANNED.get().put(sink, new HashSet<>());
    }

    /** The sink is being put into a job's graph. */
    static void requireUnique(ChxaSink<?> sink, StreamExecutionEnvironment environment) {
        Map<ChxaSink<?>, Set<String>> planned = PLANNED.get();
        String name = nameOf(sink);
        boolean isTaken = planned.containsKey(sink) ? planned.get(sink).contains(name)
            : environment.getTransformations().stream().filter(step -> writes(step, name)).count() > 1;
        if (isTaken) {
            throw new IllegalArgumentException("this job has two sinks with the name " + sink.options.sinkName
                + ", and they would fence "
                + "each other. Join their rows with a union, or give each sink a name of its own");
        }
        planned.forEach((other, since) -> {
            if (other != sink) {
                since.add(name);
            }
        });
    }

    private static boolean writes(Transformation<?> step, String name) {
        Object sink = step instanceof SinkTransformation ? ((SinkTransformation<?, ?>) step).getSink() : null;
        return sink instanceof ChxaSink && !PLANNED.get().containsKey(sink) && nameOf((ChxaSink<?>) sink).equals(name);
    }

    /** Another cluster may have a sink of the same name. */
    private static String nameOf(ChxaSink<?> sink) {
        return sink.options.sinkName + " " + sink.options.url;
    }
}
