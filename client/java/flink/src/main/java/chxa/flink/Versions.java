// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import java.util.List;

/**
 * The values of a writer's version column: the number of its start, and then a count of its rows.
 *
 * <p>Each start gets a larger number than all earlier ones, also those of other subtasks, because a key may have moved.
 * chxad counts the starts, so the clocks need not agree. The count begins with the time, because somebody may have made
 * chxad forget it. One-off jobs have a count of their own, which a job that runs beside them watches.
 */
final class Versions {
    private final ChxaClient client;
    private final String name;
    private final boolean isOneOff;
    private long start;
    private long last;

    Versions(ChxaClient client, String name, boolean isOneOff) throws ChxaException {
        this.client = client;
        this.name = name;
        this.isOneOff = isOneOff;
        start();
    }

    /** The sink whose epoch is the number of the last start. */
    static String counter(String name, boolean ofOneOffJobs) {
        return name + (ofOneOffJobs ? ".version-once" : ".version");
    }

    long next() {
        return ++last;
    }

    /** Before a batch. If a one-off job has corrected a row meanwhile, later changes must still replace it. */
    void overtakeOneOffJobs() throws ChxaException {
        if (!isOneOff && lastStart(true) >= start) {
            start();
        }
    }

    private long lastStart(boolean ofOneOffJobs) throws ChxaException {
        return client.sink(counter(name, ofOneOffJobs)).number("epoch");
    }

    private void start() throws ChxaException {
        for (;;) {
            start = Math.max(System.currentTimeMillis() / 1000, Math.max(lastStart(false), lastStart(true)) + 1);
            try {
                client.recover(counter(name, isOneOff), start, List.of(), List.of());
                last = start << 32;
                return;
            } catch (ChxaException e) {
                if (e.code() != ErrorCode.FENCED) { // another subtask was faster
                    throw e;
                }
            }
        }
    }
}
