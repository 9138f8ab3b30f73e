# SPDX-License-Identifier: Apache-2.0
"""The lists of server/sql/batch/view_rows.c, against the functions that this ClickHouse has.

Writes are not batched if a view's result depends on the other rows of its block. When a new version fails here, add
each function to a list of that file if it looks at other rows, and else to a list below.
"""

import re

import pytest

import servers

pytestmark = [pytest.mark.versions, pytest.mark.both_pairs]

SOURCE = (servers.ROOT / "server" / "sql" / "batch" / "view_rows.c").read_text()

# These need OVER, which is a keyword of that file.
WINDOW_FUNCTIONS = """
    cume_dist denseRank dense_rank lag lagInFrame lead leadInFrame nonNegativeDerivative nth_value ntile percentRank
    percent_rank rank row_number
"""
FOR_CLICKHOUSES_TESTS = "aggThrow"

# Not deterministic, but their result for a row does not depend on the other rows.
BY_CHANCE = """
    arrayPartialReverseSort arrayPartialShuffle arrayPartialSort arrayRandomSample arrayShuffle dateTimeToUUIDv7
    fuzzBits fuzzQuery generateRandomStructure generateSerialID generateSnowflakeID generateULID generateUUIDv4
    generateUUIDv7 obfuscateQuery rand rand32 rand64 randBernoulli randBinomial randCanonical randChiSquared
    randExponential randFisherF randLogNormal randNegativeBinomial randNormal randPoisson randStudentT randUniform
    randomFixedString randomPrintableASCII randomString randomStringUTF8 uuid
"""
BY_THE_CLOCK = """
    UTCTimestamp UTC_timestamp curdate current_date current_timestamp localtime localtimestamp now now64 nowInBlock
    nowInBlock64 today uptime yesterday zookeeperSessionUptime
"""
BY_THE_SERVER_OR_QUERY = """
    DATABASE FQDN SCHEMA authUser authenticatedUser buildId chdb connectionId connection_id currentDatabase
    currentHandler currentProfiles currentQueryID currentRequestURL currentRoles currentSchemas currentUser
    current_database current_query_id current_schema current_schemas current_setting current_timezone current_user
    defaultProfiles defaultRoles displayName enabledProfiles enabledRoles filesystemAvailable filesystemCapacity
    filesystemUnreserved fullHostName getClientHTTPHeader getMacro getMergeTreeSetting getOSKernelVersion getServerPort
    getQueryProfileEvent getServerSetting getSetting getSettingOrDefault hasColumnInTable hostName hostname
    initialQueryID
    initialQueryStartTime initial_query_id initial_query_start_time isConstant pgGetUserById pg_get_userbyid queryID
    query_id revision serverTimeZone serverTimezone serverUUID session_user shardCount shardNum showCertificate tcpPort
    timeZone timezone toColumnTypeName transactionID transactionLatestSnapshot transactionOldestSnapshot user version
"""
BY_A_LOOKUP = r"""
    (ai|AI)(Classify|Embed|Extract|Filter|Generate|Redact|Translate) __applyFilter addressTo\w+ assignCentroid
    catboostEvaluate dictGet\w* dictHas dictIsIn file joinGet joinGetOrNull naiveBayesClassifier\w* regionHierarchy
    regionIn regionTo\w+ detectLanguage\w* lemmatize
"""
BY_THE_ROW_ALONE = r"arrayJoin demangle financialNetPresentValueExtended ipcrypt\w+ rowTime timeAttribute unnest"


def texts_of(name):
    """The string literals of an array in the source."""
    return re.findall(r'"([^"]*)"', re.search(rf"\b{name}\[\] =(.*?);", SOURCE, re.DOTALL)[1])


def unknown(engine, condition, *judged):
    """The functions that neither the source nor one of these lists has."""
    prefixes = tuple("".join(texts_of("aggregates")).lower().split())
    pattern = re.compile("|".join(" ".join(judged).split()))
    names = engine.query(f"SELECT name FROM system.functions WHERE {condition} ORDER BY name").split()
    assert len(names) > 30
    return [
        name
        for name in names
        if not name.lower().startswith(prefixes)
        and not any(call in f"{name}(" for call in texts_of("calls"))
        and not pattern.fullmatch(name)
    ]


def test_every_aggregate_is_known(engine):
    assert unknown(engine, "is_aggregate", WINDOW_FUNCTIONS, FOR_CLICKHOUSES_TESTS) == []


def test_every_function_that_is_not_deterministic_was_judged(engine):
    """The column cannot replace the lists: older versions lack it, and it is NULL for some functions."""
    if "deterministic" not in engine.query("DESCRIBE TABLE system.functions").split():
        pytest.skip("this version does not say which functions are deterministic")
    judged = BY_CHANCE, BY_THE_CLOCK, BY_THE_SERVER_OR_QUERY, BY_A_LOOKUP, BY_THE_ROW_ALONE, WINDOW_FUNCTIONS
    assert unknown(engine, "NOT is_aggregate AND NOT ifNull(deterministic, 0)", *judged) == []
