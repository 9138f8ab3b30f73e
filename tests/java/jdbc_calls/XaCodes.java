// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.Causes;
import chxa.client.ErrorCode;
import chxa.client.Json;

/** Prints rows of XaTable. An argument is "state,heuristic,reason", or the name of an error. */
public final class XaCodes {
    public static void main(String[] args) {
        for (String row : args) {
            String[] words = row.split(",", -1);
            StringBuilder line = new StringBuilder("=");
            for (XaTable.Event event : XaTable.Event.values()) {
                line.append(' ').append(words.length == 1
                    ? XaTable.ofError(event, ErrorCode.valueOf(row), ErrorCode.valueOf(row).isOutcomeKnown())
                    : XaTable.ofState(event, words[0], words[1].isEmpty() ? null : words[1],
                        Causes.hasTimedOut(Json.parse(words[2].isEmpty() ? "{}" : "{\"causes\": [\"timed_out\"]}"))));
            }
            System.out.println(line);
        }
    }
}
