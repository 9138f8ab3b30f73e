// SPDX-License-Identifier: Apache-2.0
package chxa.client;

/** The copies that a client asks for in each begin. Immutable. */
final class Copies {
    private static final String COPIES = "copies";
    private static final String COPIES_MIN = "copies_min";

    private final int count;
    private final int min;

    /** 0: the node's setting. */
    Copies(int count, int min) {
        if (count < 0 || min < 0 || count > 0 && min > count) {
            throw new IllegalArgumentException(
                "copies and their minimum must not be negative, and the minimum not larger than copies");
        }
        this.count = count;
        this.min = min;
    }

    /** The options of a begin with these copies, unless they name their own. */
    String addTo(String options) {
        Json given = parse(options);
        if (given == null || given.get(COPIES) != null) {
            return options;
        }
        String added = (count == 0 ? "" : ", \"copies\": " + count)
            + (min == 0 || given.get(COPIES_MIN) != null ? "" : ", \"copies_min\": " + min);
        if (added.isEmpty()) {
            return options;
        }
        return given.isEmpty() ? "{" + added.substring(2) + "}"
            : options.substring(0, options.lastIndexOf('}')) + added + "}";
    }

    /** A repeated begin gets the record that exists, which may promise less than the options ask for. */
    static void require(String options, HttpExchange.Answer answer) throws ChxaException {
        Json asked = parse(options);
        for (String field : new String[] {COPIES, COPIES_MIN}) {
            long wanted = asked == null ? 0 : asked.number(field);
            if (wanted > 1 && ChxaClient.parse(answer).number(field) < wanted) {
                throw new ChxaException(ErrorCode.WRONG_STATE,
                    "WRONG_STATE: the transaction was begun with fewer copies than were asked for",
                    ChxaClient.parse(answer), null);
            }
        }
    }

    /** Null if they are malformed: the node says why. */
    static Json parse(String options) {
        try {
            return options == null || options.isBlank() ? Json.EMPTY : Json.parse(options);
        } catch (IllegalArgumentException e) {
            return null;
        }
    }
}
