# SPDX-License-Identifier: Apache-2.0
"""Gives the soak the store of an hourly job after a year, and checks that an idle node reads no more because of it."""

import stored
from old_store import HOUR_MS, YEAR_MS, add_names, add_records, bytes_per_round, metered, set_age
from rest import Client

GROWTH_MAX = 2
SQLITE_BYTES = 8 * 4096  # its trees get deeper, and a count reads the index of the week's records
TRIES = 8  # at first, the node indexes the names and samples the records


def grow_old(node, ledger):
    with metered(node):
        compare_ages(node, ledger)


def compare_ages(node, ledger):
    client = Client(node.url)
    client.begin("hourly").ok(201)
    client.commit("hourly").ok()
    new = bytes_per_round(node)
    with stored.opened(node.store) as store:
        add_names(store, YEAR_MS // HOUR_MS)
        add_names(store, 500, "retired", forgotten_age_ms=YEAR_MS - HOUR_MS)
        add_records(store, "hourly", range(YEAR_MS - 7 * 24 * HOUR_MS, YEAR_MS, HOUR_MS))
        set_age(store, YEAR_MS)
    slack = SQLITE_BYTES if node.store.startswith("sqlite:") else 0
    for _ in range(TRIES):
        if (old := bytes_per_round(node)) <= GROWTH_MAX * new + slack:
            break
    else:
        ledger.fault(f"idle work has grown with the store, from {new:.0f} to {old:.0f} bytes a round")
    print(f"  an idle round reads {new:.0f} bytes with a new store, and {old:.0f} after a year", flush=True)
