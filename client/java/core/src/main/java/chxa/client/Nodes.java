// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.net.URI;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A client's nodes, which of them have failed lately, and in which order they are tried.
 *
 * <p>A node is <em>down</em> if it, or its ClickHouse, cannot be reached. It is also <em>silent</em> if it took seconds
 * to find that out. Thread-safe.
 */
final class Nodes {
    private static final long DOWN_NANOS = TimeUnit.SECONDS.toNanos(30);
    private static final long SILENT_NANOS = TimeUnit.SECONDS.toNanos(20);

    private final List<URI> all = new ArrayList<>();
    private final WriteMode writeMode;
    private final AtomicInteger next = new AtomicInteger();
    /** A node may give out another address than the one that we know it by. */
    private final Map<URI, URI> configuredAs = new ConcurrentHashMap<>();
    private final Map<URI, Long> downSince = new ConcurrentHashMap<>();
    private final Map<URI, Long> silentSince = new ConcurrentHashMap<>();

    Nodes(String urls, WriteMode writeMode) {
        this.writeMode = writeMode;
        for (String url : urls.split(",")) {
            URI node = URI.create(url.trim().replaceAll("/+$", ""));
            if (!List.of("http", "https").contains(String.valueOf(node.getScheme())) || node.getHost() == null
                || !node.getPath().isEmpty()) {
                throw new IllegalArgumentException(
                    "not the address of a node, such as http://10.0.0.1:8124: \"" + url + "\"");
            }
            all.add(node);
        }
    }

    List<URI> all() {
        return all;
    }

    /** All but this one. */
    List<URI> besides(URI node) {
        List<URI> others = new ArrayList<>(all);
        others.removeIf(key(node)::equals);
        return others;
    }

    /** The node that has answered at one address gives out the other. */
    void alias(URI answered, URI advertised) {
        if (all.contains(answered) && !all.contains(advertised)) {
            configuredAs.put(advertised, answered);
        }
    }

    void markDown(URI node, boolean silent) {
        downSince.put(key(node), System.nanoTime());
        if (silent) {
            silentSince.put(key(node), System.nanoTime());
            Away.remember(node);
        }
    }

    /** Its ClickHouse has just done something for us. */
    void markUp(URI node) {
        downSince.remove(key(node));
        silentSince.remove(key(node));
    }

    boolean isSilent(URI node) {
        return isRecent(silentSince.get(key(node)), SILENT_NANOS);
    }

    /**
     * The owner, if there is one; then by the write mode; and last those that were down a moment ago, the latest of
     * them last.
     */
    List<URI> order(String owner, boolean begins) {
        int n = all.size();
        int first = writeMode == WriteMode.FIRST ? 0
            : writeMode == WriteMode.RANDOM ? ThreadLocalRandom.current().nextInt(n)
            : Math.floorMod(begins ? next.getAndIncrement() : next.get(), n);
        Set<URI> order = new LinkedHashSet<>();
        if (owner != null) {
            order.add(URI.create(owner));
        }
        Map<URI, Long> since = Map.copyOf(downSince);
        List<URI> down = new ArrayList<>();
        for (int i = 0; i < n; i++) {
            URI node = all.get((first + i) % n);
            (isRecent(since.get(node), DOWN_NANOS) ? down : order).add(node);
        }
        down.sort((one, other) -> Long.signum(since.get(one) - since.get(other)));
        order.addAll(down);
        return new ArrayList<>(order);
    }

    private URI key(URI node) {
        return configuredAs.getOrDefault(node, node);
    }

    private static boolean isRecent(Long since, long nanos) {
        return since != null && System.nanoTime() - since < nanos;
    }
}
