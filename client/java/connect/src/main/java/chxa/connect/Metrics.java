// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import java.lang.management.ManagementFactory;
import java.util.concurrent.atomic.LongAdder;
import javax.management.JMException;
import javax.management.MBeanServer;
import javax.management.ObjectName;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Counts what {@link TaskMXBean} shows. Thread-safe. */
final class Metrics implements TaskMXBean {
    private static final Logger LOG = LoggerFactory.getLogger(Metrics.class);
    private static final MBeanServer SERVER = ManagementFactory.getPlatformMBeanServer();

    final LongAdder received = new LongAdder();
    final LongAdder inserted = new LongAdder();
    final LongAdder insertedBytes = new LongAdder();
    final LongAdder failed = new LongAdder();
    final LongAdder skipped = new LongAdder();
    final LongAdder commits = new LongAdder();
    final LongAdder commitMs = new LongAdder();
    final LongAdder heuristic = new LongAdder();
    final LongAdder retries = new LongAdder();
    private volatile int partitions;
    private volatile int stalled;
    private volatile int blocked;
    private volatile long bufferedBytes;
    private ObjectName name; // null: not registered

    /** A task that could not be stopped may still have the name. This one then gets a name with "instance". */
    void register(String connector, String task) {
        String text = "chxa:type=sink-task,connector=" + connector + ",task=" + task;
        try {
            boolean isTaken = SERVER.isRegistered(new ObjectName(text));
            name = SERVER.registerMBean(this, new ObjectName(isTaken ? text + ",instance=" + hashCode() : text))
                .getObjectName();
        } catch (JMException e) {
            LOG.warn("cannot register {} in JMX", text, e);
        }
    }

    void unregister() {
        try {
            if (name != null) {
                SERVER.unregisterMBean(name);
            }
        } catch (JMException e) {
            LOG.warn("cannot remove {} from JMX", name, e);
        }
        name = null;
    }

    void observe(int allPartitions, int stalledPartitions, int blockedPartitions, long bytes) {
        partitions = allPartitions;
        stalled = stalledPartitions;
        blocked = blockedPartitions;
        bufferedBytes = bytes;
    }

    @Override
    public long getReceivedRecords() {
        return received.sum();
    }

    @Override
    public long getInsertedRecords() {
        return inserted.sum();
    }

    @Override
    public long getInsertedBytes() {
        return insertedBytes.sum();
    }

    @Override
    public long getFailedRecords() {
        return failed.sum();
    }

    @Override
    public long getSkippedRecords() {
        return skipped.sum();
    }

    @Override
    public long getCommits() {
        return commits.sum();
    }

    @Override
    public long getCommitMillis() {
        return commitMs.sum();
    }

    @Override
    public long getHeuristicCommits() {
        return heuristic.sum();
    }

    @Override
    public long getRetries() {
        return retries.sum();
    }

    @Override
    public int getPartitions() {
        return partitions;
    }

    @Override
    public int getStalledPartitions() {
        return stalled;
    }

    @Override
    public int getBlockedPartitions() {
        return blocked;
    }

    @Override
    public long getBufferedBytes() {
        return bufferedBytes;
    }
}
