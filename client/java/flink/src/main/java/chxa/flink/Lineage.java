// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.util.Collections;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.api.common.TaskInfo;

/**
 * The names under which chxad knows a job's sinks and transactions.
 *
 * <p>A job that starts without state draws a <em>lineage</em>, because it counts its checkpoints from 1 again. The
 * state hands the lineage on. A subtask is the sink NAME.SUBTASK, and its transactions are called
 * SINK:LINEAGE:AFTER:EPOCH:RANDOM. AFTER is the last checkpoint before the begin, so the rows belong to the next one.
 *
 * <p>A <em>one-off</em> job has a lineage that begins with "once-", and the sinks NAME.LINEAGE.SUBTASK. So it fences no
 * other job with the same NAME, and leaves that job's last commit on record. {@link JobKind} decides which jobs are.
 */
final class Lineage {
    private static final String ONE_OFF = "once-";
    private static final Pattern SUBTASK = Pattern.compile("(?:" + ONE_OFF + "[0-9a-f]+[.])?([0-9]{1,9})");

    private Lineage() {
    }

    static String draw(long random, boolean isOneOff) {
        return (isOneOff ? ONE_OFF : "") + Long.toHexString(random);
    }

    /**
     * A writer's state. Flink deals the entries out evenly, so there are enough for the highest parallelism, unless
     * subtasks have finished. One without an entry draws a new lineage, whose commits no earlier checkpoint recognises.
     */
    static List<String> state(String lineage, TaskInfo task) {
        int subtasks = task.getNumberOfParallelSubtasks();
        return Collections.nCopies((task.getMaxNumberOfParallelSubtasks() + subtasks - 1) / subtasks, lineage);
    }

    static boolean isOneOff(String lineage) {
        return lineage.startsWith(ONE_OFF);
    }

    static String of(String xid) {
        return xid.split(":")[1];
    }

    static long afterOf(String xid) {
        return Long.parseLong(xid.split(":")[2]);
    }

    static String sinkOf(String xid) {
        return xid.split(":")[0];
    }

    /** What the sinks of this lineage have before the number of their subtask. */
    static String prefix(String name, String lineage) {
        return name + "." + (isOneOff(lineage) ? lineage + "." : "");
    }

    /** What the sinks of all one-off jobs begin with. */
    static String oneOffPrefix(String name) {
        return name + "." + ONE_OFF;
    }

    /** The subtask of a sink whose name begins with NAME and a dot; -1 if it is no writer of that NAME. */
    static int subtaskOf(String name, String sink) {
        Matcher number = SUBTASK.matcher(sink.substring(name.length() + 1));
        return number.matches() ? Integer.parseInt(number.group(1)) : -1;
    }
}
