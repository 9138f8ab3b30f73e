// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import java.util.List;
import org.apache.flink.configuration.HighAvailabilityOptions;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.table.api.config.ExecutionConfigOptions;
import org.apache.flink.table.api.config.ExecutionConfigOptions.SinkKeyedShuffle;

/**
 * Decides whether a sink in SQL sends all rows of a key to one subtask. It needs that, because each subtask counts its
 * own versions, and a source may emit a row and its update at different subtasks.
 *
 * <p>Flink finds the state of an SQL job's operators by the shape of its graph, and a shuffle changes that shape. So a
 * job that may restore a checkpoint without the shuffle, as all of 0.7.0 are, must stay without it. chxad remembers
 * which kind a sink is: every sink with versions has an epoch under NAME.version, and one that shuffles also under
 * NAME.keyed. The parallelism has no say, because it may change at each restore.
 */
final class Shuffle {
    private final SinkKeyedShuffle ofFlink;
    private final boolean mayRestore;

    Shuffle(ReadableConfig job) {
        ofFlink = job.get(ExecutionConfigOptions.TABLE_EXEC_SINK_KEYED_SHUFFLE);
        // With high availability, Flink finds a checkpoint without being given its path.
        mayRestore = job.getOptional(StateRecoveryOptions.SAVEPOINT_PATH).isPresent()
            || !job.get(HighAvailabilityOptions.HA_MODE).equalsIgnoreCase("none");
    }

    /** Whether Flink's planner shuffles the rows, whatever the sink does. */
    boolean isForced() {
        return ofFlink == SinkKeyedShuffle.FORCE;
    }

    /** Whether the user has said that each key stays at one subtask anyway. */
    boolean isOff() {
        return ofFlink == SinkKeyedShuffle.NONE;
    }

    /** Returns why the sink must not shuffle, and what to do about that; null if it shall. */
    String whyNot(ChxaClient client, String sinkName) throws ChxaException {
        if (mayRestore && exists(client, Versions.counter(sinkName, false)) && !exists(client, mark(sinkName))) {
            return "earlier runs of this sink had no shuffle, and Flink could not restore their checkpoints with one. "
                + "Load the table again, without state and with a new sink.name. Or, if each key stays at one subtask "
                + "anyway, set 'table.exec.sink.keyed-shuffle' = 'NONE'";
        }
        return null;
    }

    /**
     * A writer behind the shuffle calls this before it takes its versions. It raises the epoch even if there is one,
     * because a sink that was retired shows its epoch for a while, and then vanishes.
     */
    static void remember(ChxaClient client, String sinkName) throws ChxaException {
        try {
            client.recover(mark(sinkName), client.sink(mark(sinkName)).number("epoch") + 1, List.of(), List.of());
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.FENCED) { // another subtask was faster
                throw e;
            }
        }
    }

    private static String mark(String sinkName) {
        return sinkName + ".keyed";
    }

    private static boolean exists(ChxaClient client, String sink) throws ChxaException {
        return client.sink(sink).number("epoch") > 0;
    }
}
