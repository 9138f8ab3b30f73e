# SPDX-License-Identifier: Apache-2.0
"""One function for each kind of catalogue. Each takes a Rig, a Tally and a Choice."""
import dataclasses
import functools
import re

import format_samples
import known
import large_bodies
import routes
import servers
import setting_samples
import state_samples
import type_samples
from rig import NO_TABLE, Outcome, Refused
from tables import literal
from verdicts import GROUP, LEFT_OUT, NO_INPUT, NOT_IN_CLICKHOUSE, Case, cut, groups, parts, shuffled, with_all_parts


@dataclasses.dataclass(frozen=True)
class Choice:
    """The entries that wanted(entry) accepts, and of their cases one piece."""

    wanted: object
    piece: int = 0
    n_pieces: int = 1
    n_values: int = 100  # of a setting that is an enumeration

    def has(self, entry):
        return self.wanted(entry) and shuffled(entry) % self.n_pieces == self.piece

    def runs(self, tally, entry):
        """Notes an entry that is left out."""
        if reason := self.has(entry) and known.left_out(tally.kind, entry):
            tally.add(entry, "", LEFT_OUT, reason)
        return self.has(entry) and not reason


def both_ways(rig, route, is_alone):
    """For a route whose tables belong to one group."""
    direct = rig.direct(route)
    if direct.refusal.startswith(NO_TABLE):
        return direct, direct
    ours = rig.transaction(route) if is_alone or not (direct.refusal or direct.fault) else Outcome()
    rig.drop(route)
    return direct, ours


# ---- types and states: many columns of one table ----

BYTES = "formatRowNoNewline('RowBinary', {0})"
NO_SUCH_COLUMN = (
    "cannot be used in tables|cannot be inside Nullable|LowCardinality is supported only|"
    r"Serialization for function \w+ is not implemented"
)


@dataclasses.dataclass(frozen=True)
class Column:
    type: str
    value: str  # of a type: a tuple of its values; of a state: the aggregate
    shown: str = f"{{0}}, hex({BYTES})"


def each_column(group, pattern):
    return ", ".join(pattern(f"c{place}", case.input) for place, case in enumerate(group))


def definition(group):
    return "k UInt32, " + each_column(group, lambda name, column: f"{name} {column.type}")


def aggregates(group):
    return each_column(group, lambda name, column: f"{column.value} AS {name}")


def rows_of_types(group):
    rows = [each_column(group, lambda _, column: column.value[k]) for k in range(type_samples.N_VALUES)]
    return [f"SELECT {k}, {row}" for k, row in enumerate(rows)]


def rows_of_states(group):
    return [f"SELECT k, {aggregates(group)} FROM {state_samples.SOURCE} GROUP BY k"]


def format_of(group):
    """The obsolete type Object has no RowBinary."""
    return "JSONEachRow" if any(case.entry == "Object" for case in group) else "RowBinary"


def body_of(rig, group, rows_of, selected="*", format_=None):
    """Passes the values through a table. Raises Refused or ClickHouseError."""
    source = routes.plain(definition(group), [])
    rig.make(source)
    try:
        for select in rows_of(group):
            rig.server.query(f"INSERT INTO {rig.fill(source, '@t')} {select}", settings=rig.permissive)
        format_ = format_ or format_of(group)
        return rig.run(source, f"SELECT {selected} FROM @t ORDER BY k FORMAT {format_}", raw=True)[0]
    finally:
        rig.drop(source)


def storable(body, group, refused):
    """The cases whose values ClickHouse stores. Calls refused(case, text) for the others."""
    try:
        body(group)
    except (Refused, servers.ClickHouseError) as error:
        if len(group) == 1:
            refused(group[0], str(error))
        return [case for part in parts(group) for case in storable(body, part, refused)]
    return list(group)


def sweep_columns(rig, tally, cases, rows_of):
    body = functools.cache(lambda group: body_of(rig, group, rows_of))
    makers = {"plain": routes.plain, "view": routes.view, "shards": routes.shards, "convert": routes.convert}

    def refused(case, text):
        tally.add(case.name, "", NOT_IN_CLICKHOUSE if re.search(NO_SUCH_COLUMN, text) else NO_INPUT, text)

    def attempt(group, name):
        columns, shown = definition(group), "k, " + each_column(group, lambda name, column: column.shown.format(name))
        if name in makers:
            route = makers[name](columns, [(f"INSERT INTO @t FORMAT {format_of(group)}", body(group))], shown)
        else:
            route = routes.states_to_shards(columns, aggregates(group), shown)
        if route.n_nodes > 1 and re.fullmatch(known.EXPERIMENTAL, group[0].entry):
            route.settings = rig.permissive
        return both_ways(rig, route, len(group) == 1)

    names = [*makers, "view to shards"] if rows_of is rows_of_states else list(makers)
    alone, experimental, others = [], [], []
    for case in cases:
        is_odd = known.left_out(tally.kind, f"{case.name} on shards") or format_of([case]) != "RowBinary"
        (alone if is_odd else experimental if re.fullmatch(known.EXPERIMENTAL, case.entry) else others).append(case)
    for group in cut(alone, 1) + cut(experimental, GROUP) + cut(others, GROUP):
        if stored := tuple(storable(body, group, refused)):
            tally.narrow(stored, names, attempt)


def sweep_large_bodies(rig, tally, cases):
    def attempt(group, name):
        format_ = name.split()[1]
        body = body_of(rig, group, rows_of_types, f"*, {large_bodies.VALUES}", format_)
        shown = f"k, {large_bodies.SHOWN}, " + each_column(group, lambda name, column: column.shown.format(name))
        writes = [(f"INSERT INTO @t FORMAT {format_}", body)]
        route = routes.plain(f"{definition(group)}, {large_bodies.COLUMNS}", writes, shown, name=name)
        direct, ours = both_ways(rig, route, len(group) == 1)
        return direct, large_bodies.expect(ours)

    for group in cut([case for case in cases if format_of([case]) == "RowBinary"], GROUP):
        if stored := tuple(storable(lambda part: body_of(rig, part, rows_of_types), group, lambda *_: None)):
            tally.narrow(stored, ["large RowBinary"], attempt)
            if with_text := tuple(case for case in stored if not re.search(known.NO_TEXT, case.input.type)):
                tally.narrow(with_text, [f"large {name}" for name in ("TSV", "CSV", "JSONEachRow")], attempt)


def sweep_types(rig, tally, choice):
    def case_of(sample, name):
        values = tuple(sample.cast(place) for place in range(type_samples.N_VALUES))
        shown = ["{0}"] if sample.family == "Object" else []
        return Case(sample.family, name, Column(sample.type, values, *shown))

    cases = []
    for family, alias_to in type_samples.families(rig.server):
        if not choice.runs(tally, family):
            continue
        samples = type_samples.of_family(family, alias_to)
        if not samples:
            tally.add(family, "", NO_INPUT, "add it to type_samples.py")
        cases += [case_of(sample, sample.type) for sample in samples]
        for inner in [] if alias_to else samples:
            for outer in type_samples.wrapped(inner):
                name = f"Dynamic with {inner.type}" if outer.type == "Dynamic" else outer.type
                cases.append(case_of(outer, name))
    sweep_columns(rig, tally, cases, rows_of_types)
    sweep_large_bodies(rig, tally, cases)


def sweep_states(rig, tally, choice):
    def case_of(entry, expression, type_):
        shown = ["finalizeAggregation({0})"] if type_.startswith("AggregateFunction") else []
        if re.fullmatch(known.UNSTEADY_RESULT, entry):
            shown = []
        if re.fullmatch(known.UNSTEADY, entry):
            shown = ["arraySort(finalizeAggregation({0}))"]
        else:
            # Sorted, because the order of a hash table changes whenever it is read and written.
            shown.append(f"hex(arrayStringConcat(arraySort(splitByString('', {BYTES}))))")
        return Case(entry, expression, Column(type_, expression, ", ".join(shown)))

    cases = []
    for name, alias_to in state_samples.functions(rig.server):
        if not choice.runs(tally, name):
            continue
        found, refusals = state_samples.of_function(rig.server, name, rig.permissive)
        cases += [case_of(name, *pair) for pair in found.items()][: 1 if alias_to else None]
        if any("window function" in text for text in refusals):
            tally.add(name, "", NOT_IN_CLICKHOUSE, "a window function has no state")
        elif not found:
            tally.add(name, "", NO_INPUT, f"add it to state_samples.py: {refusals[0]}")
    for name in state_samples.combinators(rig.server):
        if not choice.runs(tally, f"-{name}"):
            continue
        try:
            expression = state_samples.COMBINED[name]
            type_ = state_samples.type_of(rig.server, expression, rig.permissive, result="v")
            cases.append(case_of(f"-{name}", expression, type_))
        except (KeyError, servers.ClickHouseError) as error:
            tally.add(f"-{name}", "", NO_INPUT, f"add it to state_samples.py: {error}")
    sweep_columns(rig, tally, cases, rows_of_states)


# ---- formats: one at a time, into shared tables ----


def sweep_formats(rig, tally, choice):
    def attempt(group, name):
        entry, is_large = group[0].entry, name.startswith("large")
        sample = format_samples.large(rig.server, entry) if is_large else group[0].input
        writes, engine = [(f"INSERT INTO @t FORMAT {entry}", sample.body)], "MergeTree ORDER BY tuple()"
        more = {"engine": engine, "settings": sample.settings}
        if name.endswith("shards"):
            route = routes.shards(sample.columns, writes, key="k" if "k UInt32" in sample.columns else "1", **more)
        else:
            route = routes.plain(sample.columns, writes * 2, batch=name == "batch", **more)
        route.name = name
        return rig.direct(route), large_bodies.expect(rig.transaction(route), is_large)

    for name in format_samples.formats(rig.server):
        if not choice.runs(tally, name):
            continue
        try:
            case = Case(name, name, format_samples.of_format(rig.server, name))
        except servers.ClickHouseError as error:
            tally.add(name, "", NO_INPUT, f"add it to format_samples.py: {error}")
        else:
            if re.fullmatch(known.NEEDS_NEW_SERVER, name):
                rig.restart()
            large = ["large", "large to shards"] if name in large_bodies.FORMATS else []
            tally.narrow((case,), ["plain", "batch", "shards", *large], attempt)


# ---- settings: many in one profile, or in one table ----


def setting_groups(rig, tally, choice, table):
    """Settings that are likely to be refused keep to themselves, because a group with one of them is split.

    So do those that turn plain strings off, because they would hide what the others do to that way.
    """
    catalogue = setting_samples.catalogue(rig.server, table)
    limits, breaks = setting_samples.silent_limits(catalogue) if table == "settings" else ([], {})
    alone, limiting, breaking, slowing, others = [], [], [], [], []
    for setting in catalogue:
        name = setting.name
        is_ours = choice.runs(tally, name)
        if not choice.wanted(name) or known.left_out(tally.kind, name):
            continue
        values = setting_samples.other_values(rig.server, table, setting)
        if is_ours and not values:
            tally.add(name, "", NO_INPUT, f"add a {setting.type} to setting_samples.py")
        is_slowing = table == "settings" and name in large_bodies.SLOWING
        pile = slowing if is_slowing else limiting if name in limits else others
        pile = alone if known.stands_alone(tally.kind, name) else pile
        pile += [Case(name, f"{name} = {value}", {name: value}) for value in values[: choice.n_values]]
        if name in limits:
            (alone if is_slowing else breaking).append(Case(name, f"{name} = 1, and break", {name: "1", **breaks}))
    planned = groups(others) + groups(limiting) + groups(breaking) + groups(slowing)
    return planned[choice.piece :: choice.n_pieces] + [(case,) for case in alone if choice.has(case.entry)]


def settings_of(group):
    return {name: value for case in group for name, value in case.input.items()}


def sweep_profiles(rig, tally, choice):
    of_accounts = tally.kind == "accounts"
    planned = setting_groups(rig, tally, choice, "settings")
    every = [part for group in [(), *planned] for part in with_all_parts(group)]
    users = {group: f"u{place}" for place, group in enumerate(every)}
    rig.define({user: settings_of(group) for group, user in users.items()}, of_accounts)
    by_name = {route.name: route for route in routes.for_profiles() if of_accounts or not route.converts}
    usual = functools.cache(lambda name: rig.direct(by_name[name]))

    def attempt(group, name):
        route = by_name[name]
        is_plain = name.startswith("large") and not any(case.entry in large_bodies.SLOWING for case in group)
        if of_accounts:
            return usual(name), large_bodies.expect(rig.transaction(route, account=users[group]), is_plain)
        direct = rig.direct(route, users[group])
        if direct.refusal and len(group) > 1:
            return direct, Outcome()
        ours = large_bodies.expect(rig.transaction(route, users[group]), is_plain)
        if len(group) == 1 and known.has_no_effect(group[0].entry) and not ours.refusal:
            return usual(name), ours
        return direct, ours

    working = tally.working(by_name, attempt)
    for group in planned:
        tally.narrow(group, working, attempt)


def sweep_table_settings(rig, tally, choice):
    def attempt(group, name):
        settings = [f"{key} = {text if text.isdigit() else literal(text)}" for key, text in settings_of(group).items()]
        route = next(route for route in routes.for_table_settings(settings) if route.name == name)
        return both_ways(rig, route, len(group) == 1)

    working = tally.working([route.name for route in routes.for_table_settings([])], attempt)
    for group in setting_groups(rig, tally, choice, "merge_tree_settings"):
        tally.narrow(group, working, attempt)


SWEEPS = {
    "types": sweep_types,
    "states": sweep_states,
    "formats": sweep_formats,
    "callers": sweep_profiles,
    "accounts": sweep_profiles,
    "tables": sweep_table_settings,
}
