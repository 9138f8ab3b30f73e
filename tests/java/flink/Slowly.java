// SPDX-License-Identifier: Apache-2.0
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import org.apache.flink.table.functions.ScalarFunction;

/** Lets numbers through, so slowly that there are checkpoints between them, and fails once in each script. */
public final class Slowly extends ScalarFunction {
    private static final long serialVersionUID = 1;
    static final AtomicBoolean FAILED = new AtomicBoolean();
    private int seen;

    public long eval(long n) {
        if (++seen % 100 == 0) {
            LockSupport.parkNanos(10_000_000);
        }
        if (seen == 10_000 && !FAILED.getAndSet(true)) {
            throw new IllegalStateException("induced at " + n);
        }
        return n;
    }

    @Override
    public boolean isDeterministic() {
        return false;
    }
}
