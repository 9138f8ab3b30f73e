# SPDX-License-Identifier: Apache-2.0
"""What an implicit transaction into a replicated table costs ClickHouse, beside a direct INSERT."""

from backfill import connected
from lab import TICKS, cpu_ticks
from replicated import TIME, Profile, Site, Target
from rounds import Cell


def fill_window(target):
    """Gives the table as many block ids as it keeps. Real INSERTs would take far longer."""
    clickhouse = target.site.clickhouse
    setting = "replicated_deduplication_window"
    ids = clickhouse.value(f"SELECT value FROM system.merge_tree_settings WHERE name = '{setting}'")
    clickhouse.query(
        "INSERT INTO system.zookeeper (path, name, value) "
        f"SELECT '/bench/{target.table.name}/blocks', concat('all_', toString(rand64(1)), '_', toString(rand64(2))), "
        f"'all_0_0_0' FROM numbers({ids})"
    )


def side(site, server, count, has_token):
    """Returns a function that gives ClickHouse's processor time for one INSERT, in milliseconds."""
    target = Target(site)
    fill_window(target)

    def insert(connection, body):
        token = {"insert_deduplication_token": f"batch-{next(site.lab.names)}"} if has_token else {}
        target.insert(connection, body, **token)

    def processor_ms():
        first, *bodies = target.new_bodies(1 + count)
        with connected(server) as connection:
            insert(connection, first)  # whatever has expired since the last round is made now
            profile, before = Profile(site), cpu_ticks(site.clickhouse)
            for body in bodies:
                insert(connection, body)
            ticks = cpu_ticks(site.clickhouse) - before
        if server is site.node:
            profile.show(count)
        target.check()
        return 1000 * ticks / TICKS / count

    return processor_ms


def implicit(lab, engine, store, size):
    """ClickHouse's processor time for an implicit INSERT into a replicated table, against a direct one."""
    # Fewer direct INSERTs may end within one tick of the clock.
    site, count = Site(lab, store), size.pick(smoke=10, short=25, full=100)
    for x, (label, has_token) in enumerate((("1000 rows", False), ("1000 rows, with a token", True))):
        sides = (side(site, server, count, has_token) for server in (site.node, site.clickhouse))
        yield Cell("implicit", engine, store, label, x, *sides, reach=5, **TIME)
