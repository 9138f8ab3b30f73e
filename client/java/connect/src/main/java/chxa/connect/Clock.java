// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import java.util.concurrent.TimeUnit;

/** Time that does not jump when the machine's clock is set. */
final class Clock {
    private static final long START = System.nanoTime();

    private Clock() {
    }

    /** Never negative. */
    static long nowMs() {
        return TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - START);
    }
}
