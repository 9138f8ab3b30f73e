// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * The branches that one XA connection has started or joined, and that have not ended.
 *
 * <p>Connections of a JVM find each other's, because one may write, and another prepare or roll back. A branch is kept
 * alive while an open connection holds it. One lock guards all.
 */
final class HeldBranches {
    /** Another process may end a branch, and we would not hear of it. */
    private static final int IDLE_MAX = 1000;
    private static final Map<String, Shared> ALL = new HashMap<>();

    private static final class Shared {
        private final Work work;
        private final Set<HeldBranches> holders = new HashSet<>();

        Shared(Work work) {
            this.work = work;
        }
    }

    private final String cluster;
    /** Also after the connection's close: its resource may still be called. The oldest is first. */
    private final Map<String, Work> own = new LinkedHashMap<>();

    HeldBranches(List<String> nodes) {
        cluster = nodes + " ";
    }

    /** Returns null if this JVM knows nothing of it. */
    Work find(String id) {
        synchronized (ALL) {
            Shared shared = ALL.get(cluster + id);
            return shared != null ? shared.work : own.get(id);
        }
    }

    void hold(Work work) {
        synchronized (ALL) {
            Shared shared = ALL.get(cluster + work.id);
            if (shared != null && shared.work != work) { // the XID is used again
                release(shared.work);
            }
            ALL.computeIfAbsent(cluster + work.id, key -> new Shared(work)).holders.add(this);
            own.put(work.id, work);
            if (own.size() > IDLE_MAX) {
                own.values().stream().filter(old -> !old.isKeptAlive()).findFirst().ifPresent(this::release);
            }
        }
    }

    /** The branch has ended. */
    void release(Work work) {
        work.letIdle();
        synchronized (ALL) {
            own.remove(work.id, work);
            Shared shared = ALL.get(cluster + work.id);
            if (shared != null && shared.work == work) {
                ALL.remove(cluster + work.id);
                shared.holders.forEach(holder -> holder.own.remove(work.id));
            }
        }
    }

    /** The connection is closed. */
    void releaseAll() {
        synchronized (ALL) {
            for (Work work : own.values()) {
                Shared shared = ALL.get(cluster + work.id);
                if (shared != null && shared.holders.remove(this) && shared.holders.isEmpty()) {
                    ALL.remove(cluster + work.id);
                    work.letIdle();
                }
            }
        }
    }
}
