# SPDX-License-Identifier: Apache-2.0
"""Expressions that give a state of each aggregate function in system.functions.

The catalogue has no signatures, so we try lists of arguments until ClickHouse accepts some. The values are so large
that their sum does not fit their type.
"""
import re

import servers

# What the arguments are made of: a table with these columns, and the rows of ROWS.
COLUMNS = "k UInt32, b UInt8, u UInt32, f Float32, x Float64, s String, t DateTime, c UInt8"
ROWS = "".join(
    f"{n % 4}\t{200 + n}\t{3_000_000_000 + n * n}\t0.{n + 1}\t{n * 7 % 11 + 0.5}\t"
    f"v{n % 5}\t{1700000000 + n}\t{n // 4 % 2}\n"
    for n in range(24)
).encode()

# Of each group, all that a function accepts; the first group that has any wins.
ARGUMENTS = [
    ["b", "u", "f", "s", "toDecimal64(x, 3)", "nullIf(u, 3000000000)"],
    ["x, c", "u, b", "s, u", "x, f"],
    ["[s], [b]", "[s], [u]", "[s], [f]"],
    ["t, x"],
    ["t, c = 0, c = 1"],
    ["c = 0, c = 1"],
    ["[u, 1]"],
    ["x, c, f"],
    ["t, s, c = 0, c = 0"],
    [""],
]
# By the start of a name. Without an entry, a function has no parameters.
PARAMETERS = {
    r"quantiles?GK|medianGK": "(100, 0.5)",
    r"quantiles?DD|medianDD": "(0.01, 0.5)",
    r"quantiles": "(0.25, 0.5)",
    r"groupArray(Sorted|Last)|histogram|largestTriangle|lttb|spark[bB]ar|windowFunnel|exponential": "(3)",
    r"groupArraySample": "(3, 1)",
    r"sequence(Match|Count)": "('(?1)(?2)')",
    r"sequenceNextNode": "('forward', 'head')",
    r"sumMapFiltered": "(['v1', 'v2'])",
    r"meanZTest": "(1., 1., 0.95)",
    r"timeSeriesPredictLinearToGrid": "(1700000000, 1700000030, 10, 30, 5)",
    r"timeSeries.*ToGrid": "(1700000000, 1700000030, 10, 30)",
    r"hierarchicalKMeans": "(2)",
    r"aggThrow": "(0.)",
    r"groupFormat": "('CSV')",
    r"MVTEncode|ST_AsMVT": "('layer')",
}
# For functions whose arguments the search does not find.
OWN_ARGUMENTS = {
    r"groupBitmap(And|Or|Xor)": ["bitmapBuild([u, 1])", "bitmapBuild(range(toUInt32(b)))"],
    r"distinctDynamicTypes": ["u::Dynamic"],
    r"distinctJSONPaths": ["concat('{\"', s, '\": 1}')::JSON"],
    r"groupArrayInsertAt": ["s, b"],
    r"studentTTestOneSample": ["x, 1."],
    r"nonNegativeDerivative": ["x, t"],
    r"hierarchicalKMeans": ["[f, toFloat32(x)]"],
    r"mergedJSONPatch": ["concat('{\"', s, '\": 1}')::JSON, u"],
    r"timeSeries(Top|Bottom)KMasks": ["2, toUInt64(u), [x]"],
    r"timeSeriesLimitKMasks": ["2, toUInt64(u), toUInt64(b), [x]"],
    r"timeSeriesQuantileToGrid": ["t, x, 0.5"],
    r"timeSeriesIntegralToGrid": ["t, x, 2"],
    r"timeSeriesDoubleExponentialSmoothingToGrid": ["t, x, 0.5, 0.25"],
    r"groupConvexHull|ST_ConvexHull": ["(x, toFloat64(b))::Point"],
    r"groupPolygon|ST_(Intersection|Union)$": ["[(0., 0.), (0., x), (b + 0., x), (b + 0., 0.), (0., 0.)]::Ring"],
    r"merge$": ["initializeAggregation('sumMapState', [s], [u])"],
    r"flameGraph": ["[toUInt64(c)]"],
    r"MVTEncode|ST_AsMVT": ["CAST((x, x)::Point, 'Geometry')"],
}
# sumMap has a state whose format has versions. A combinator must pass the version on.
COMBINED = {
    "Array": "sumMapArrayState([[s]], [[u]])",
    "ArgMax": "sumMapArgMaxState([s], [u], c)",
    "ArgMin": "sumMapArgMinState([s], [u], c)",
    "Distinct": "sumMapDistinctState([s], [u])",
    "ForEach": "sumMapForEachState([[s]], [[u]])",
    "If": "sumMapIfState([s], [u], b > 0)",
    "Map": "sumMapState(map(s, u))",
    "Merge": "sumMapMergeState(initializeAggregation('sumMapState', [s], [u]))",
    "Null": "sumMapState([s], [nullIf(u, 3000000000)])",
    "OrDefault": "sumMapOrDefaultState([s], [u])",
    "OrNull": "sumOrNullState(u)",
    "Resample": "sumMapResampleState(0, 2, 1)([s], [u], c)",
    "SimpleState": "sumMapSimpleState(([s], [toUInt64(u)]))",
    "State": "[tuple(map('a', sumMapState([s], [u])))]",
    "Tuple": "sumTupleState((u, f))",
}
SOURCE = f"format(TSV, '{COLUMNS}', unhex('{ROWS.hex()}'))"


def first_match(table, name, otherwise):
    return next((value for pattern, value in table.items() if re.match(pattern, name)), otherwise)


def type_of(server, expression, settings, result="finalizeAggregation(v)"):
    """Also computes the result, because some functions look at their arguments only then."""
    select = f"SELECT toTypeName({expression} AS v), {result} FROM {SOURCE} GROUP BY k FORMAT TSVRaw"
    return server.query(select, settings=settings, raw=True).split(b"\t")[0].decode()


def of_function(server, name, settings):
    """The expressions with their types; or none, and ClickHouse's refusals."""
    call, refusals = f"{name}State{first_match(PARAMETERS, name, '')}", []
    own = first_match(OWN_ARGUMENTS, name, None)
    for group in [own] if own else ARGUMENTS:
        found = {}
        for arguments in group:
            try:
                found[f"{call}({arguments})"] = type_of(server, f"{call}({arguments})", settings)
            except servers.ClickHouseError as error:
                refusals.append(str(error))
        if found:
            return found, refusals
    return {}, refusals


def functions(server):
    """Pairs of a name and what it is an alias to, or ""."""
    return server.rows("SELECT name, alias_to FROM system.functions WHERE is_aggregate ORDER BY name")


def combinators(server):
    return server.query("SELECT name FROM system.aggregate_function_combinators ORDER BY name").split()
