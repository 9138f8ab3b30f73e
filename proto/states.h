/* SPDX-License-Identifier: Apache-2.0
 *
 * Transaction states (from states.def) and heuristic outcomes. Pure data; any thread.
 */
#ifndef CHXA_PROTO_STATES_H
#define CHXA_PROTO_STATES_H

enum chxa_state {
#define CHXA_STATE(name, text, kind, what) CHXA_##name,
#include "states.def"
#undef CHXA_STATE
    CHXA_STATE_COUNT
};

enum chxa_state_kind { CHXA_KIND_NONE, CHXA_KIND_ACTIVE, CHXA_KIND_IN_DOUBT, CHXA_KIND_FINAL };

const char *chxa_state_name(enum chxa_state state);
enum chxa_state_kind chxa_state_kind(enum chxa_state state);
/* CHXA_STATE_COUNT when text names no state. Case matters. */
enum chxa_state chxa_state_from_name(const char *text);

/* How an operator made a transaction end differently from its decision. */
enum chxa_heuristic {
    CHXA_HEURISTIC_NONE,
    CHXA_HEURISTIC_ROLLED_BACK, /* Committed, and none of its parts was attached: XA_HEURRB */
    CHXA_HEURISTIC_MIXED,       /* some were attached, the others given up: XA_HEURMIX */
    CHXA_HEURISTIC_HAZARD,      /* some discarded parts may be attached: XA_HEURHAZ */
    CHXA_HEURISTIC_COUNT
};
/* "rolled_back", "mixed", "hazard"; NULL for none. */
const char *chxa_heuristic_name(enum chxa_heuristic heuristic);
/* CHXA_HEURISTIC_COUNT when text names none. */
enum chxa_heuristic chxa_heuristic_from_name(const char *text);

#endif
