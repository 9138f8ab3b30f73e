// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds the rows of a batch that ClickHouse refuses, by writing ranges of them into a transaction that is rolled back.
 *
 * <p>So constraints, defaults and materialized views judge the rows as they do in the real INSERT. A row is blamed only
 * if it is refused alone, and the same INSERT without rows is not. The row number in ClickHouse's message is merely a
 * hint where to look.
 *
 * @param <R> the batch's tags
 */
final class RowSearch<R> implements AutoCloseable {
    private static final Pattern ROW_NUMBER = Pattern.compile("\\bat row ([0-9]{1,9})\\b");
    /** Far below chxad's limit for a transaction. */
    private static final int WRITES_MAX = 100;

    private final ChxaClient client;
    private final String node;
    private final Batch<R> batch;
    private Transaction trial; // null: none is open
    private int writes;

    /** Searches at the node that has refused the batch. */
    RowSearch(ChxaClient client, String node, Batch<R> batch) {
        this.client = client;
        this.node = node;
        this.batch = batch;
    }

    /**
     * Up to {@code max} refused rows from an index on, in their order.
     *
     * @param error ClickHouse's answer to all of those rows
     */
    List<Batch.Refusal<R>> find(int first, ChxaException error, int max) throws ChxaException {
        ChxaException withoutRows = attempt(0, 0);
        if (withoutRows != null) {
            throw withoutRows;
        }
        List<Batch.Refusal<R>> found = new ArrayList<>();
        int at = first; // the rows before it are judged
        int suspectEnd = batch.rows(); // a range from at or before it up to here was refused
        int size = narrow(error, batch.rows() - first);
        int lastRefused = first - 1;
        while (at < batch.rows() && found.size() < max) {
            int end = batch.endOfFormat(at, (int) Math.min(batch.rows(), (long) at + size));
            ChxaException refused = attempt(at, end);
            if (refused == null) {
                at = end;
                size = at >= suspectEnd ? (int) Math.min(batch.rows(), 4L * size) : Math.max(1, (suspectEnd - at) / 2);
            } else if (end - at > 1) {
                suspectEnd = end;
                size = narrow(refused, end - at);
            } else {
                found.add(batch.refusal(at, refused));
                // The first one is mostly the only one. Others tend to come at the same distance.
                size = found.size() == 1 ? batch.rows() : Math.max(1, at - lastRefused - 1);
                lastRefused = at++;
                suspectEnd = at;
            }
        }
        return found;
    }

    /**
     * How many rows of a refused range to try next: those before the one that the message names, that one itself, or
     * half.
     */
    private static int narrow(ChxaException error, int rows) {
        Matcher hint = ROW_NUMBER.matcher(error.getMessage());
        int number = hint.find() ? Integer.parseInt(hint.group(1)) : 0;
        return Math.max(1, number >= 1 && number <= rows ? number - 1 : rows / 2);
    }

    /** ClickHouse's refusal of these rows; null if it takes them. */
    private ChxaException attempt(int from, int to) throws ChxaException {
        if (writes == WRITES_MAX) {
            close();
        }
        if (trial == null) {
            trial = client.beginAt(node, "trial:" + Long.toHexString(ThreadLocalRandom.current().nextLong()), "{}");
        }
        try {
            new Upload(batch, from, to, false, null).send(client, trial, Map.of());
            writes++;
            return null;
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.TOO_MANY_PARTS && writes > 0) {
                close();
                return attempt(from, to);
            }
            if (e.mayBeAboutRows() || e.code() == ErrorCode.TOO_MANY_PARTS) {
                return e;
            }
            throw e;
        }
    }

    /** Nothing depends on it: a time-out rolls back what is left. */
    @Override
    public void close() {
        if (trial != null) {
            trial.discard(true);
        }
        trial = null;
        writes = 0;
    }
}
