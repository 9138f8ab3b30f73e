// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

/** The metrics of a task, in JMX as {@code chxa:type=sink-task,connector=NAME,task=N}. Counts begin at its start. */
public interface TaskMXBean {
    /** Records from the worker. Those that are read again count again. */
    long getReceivedRecords();

    /** Records that became committed rows. */
    long getInsertedRecords();

    /** Their size as sent, before compression. */
    long getInsertedBytes();

    /** Records that did not fit, and were reported to the worker or to the log. */
    long getFailedRecords();

    /** Records without a row: tombstones, and those without a table. */
    long getSkippedRecords();

    long getCommits();

    /** The time of these transactions, from the encoding of their rows to the answer of the commit. */
    long getCommitMillis();

    /** Commits whose rows may be missing, usually because an operator has discarded them. */
    long getHeuristicCommits();

    /** How often a partition had to go back to its last commit. */
    long getRetries();

    int getPartitions();

    /** Partitions that wait for chxad or ClickHouse now. */
    int getStalledPartitions();

    /** Those of them whose commit is blocked. They usually need an operator. */
    int getBlockedPartitions();

    /** The estimated heap of uncommitted records. */
    long getBufferedBytes();
}
