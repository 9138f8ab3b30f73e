// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import java.math.BigInteger;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The source's rows that one transaction has written, by their sorting key. All events of a row are in one partition,
 * so two rows here under one key prove that the key is not unique.
 */
final class LiveRows {
    private final Map<Object, List<Object>> keys = new HashMap<>(); // by the record's key
    private final Map<List<Object>, BigInteger> versions = new HashMap<>(); // by sorting key

    int size() {
        return keys.size();
    }

    /** Returns false if the event inserts a row under the sorting key of another one. */
    boolean add(ChangeEvent event, List<Object> key) {
        versions.remove(keys.remove(event.key()));
        if (event.isDelete() || key == null) {
            return true;
        }
        BigInteger version = event.version();
        BigInteger other = versions.putIfAbsent(key, version);
        if (other == null) {
            keys.put(event.key(), key);
        }
        // An event that is older, or has no position, may have been sent again.
        return other == null || event.isUpdate() || version.signum() == 0 || version.compareTo(other) < 0;
    }
}
