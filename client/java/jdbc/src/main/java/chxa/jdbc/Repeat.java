// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

/** Whether a call goes to the next node when its own is down. */
enum Repeat {
    ALWAYS, IF_NOT_SENT, NEVER;

    boolean allows(Exception failure) {
        return this == ALWAYS || this == IF_NOT_SENT && Failures.wasNotSent(failure);
    }
}
