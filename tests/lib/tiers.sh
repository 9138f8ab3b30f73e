#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# The commands of each tier of tests/tiers.txt, for tests/run. A tier prints as it goes, and returns 0 when all is well.
# shellcheck disable=SC2154 # tests/run sets root, build, logs, log, this_tier and pytest_words

pytest=(/usr/bin/python3 -B -m pytest -p no:cacheprovider -c tests/e2e/pytest.ini --rootdir tests)

# Tests by their markers.
unmarked='not (slow or big or sanitized or only_in)'
slow='slow and not (big or only_in)'

# Until such a tier has passed, it leaves out the tests that its earlier runs have passed.
continuing='upgrade versions asan e2e-full java-full fault sweep'
pytest_runs=0

tier_install() {
    local group
    for group in ${CHXA_NEEDS:-tests}; do
        tests/lib/install "$group" || return 1
    done
}

# configure_and_build FOLDER OPTION…; of $targets when that is set
configure_and_build() {
    local folder=$1
    shift
    local launcher=()
    command -v ccache > /dev/null && launcher=(-DCMAKE_C_COMPILER_LAUNCHER=ccache)
    configure "$folder" -DCHXA_WERROR=ON "${launcher[@]}" "$@" > "$folder.cmake.log" 2>&1 || {
        cat "$folder.cmake.log"
        return 1
    }
    rm -f "$folder.cmake.log"
    # Quiet unless it fails: then the compiler's own words.
    # shellcheck disable=SC2086 # a list of words
    ninja -C "$folder" ${targets:-} > "$folder/ninja.log" 2>&1 || {
        grep -v '^\[[0-9]*/[0-9]*\] ' "$folder/ninja.log"
        return 1
    }
    echo "built $(grep -c '^\[' "$folder/ninja.log") targets in ${folder#"$root"/}"
}

# One tree serves all tiers without a sanitizer. Its fault points do nothing until a test arms them.
tier_build() {
    targets=${CHXA_TARGETS:-} configure_and_build "$build" -DCHXA_FAULTS=ON
}

tier_lint() {
    local rc=0
    nice tests/lint/run || rc=$?
    settle_log
    # One line for each: "lint NAME: ok" or "lint NAME: FAILED".
    count_here "$(grep -c '^lint [a-z]*: ok' "$log")" "$(grep -c '^lint [a-z]*: FAILED' "$log")" 0
    return "$rc"
}

tier_model() {
    CHXA_MODEL_QUICK=1 tier_model-full
}

tier_model-full() {
    local rc=0
    nice tests/model/run "$build/model" | tee "$logs/model.lines" || rc=$?
    count_lines "$logs/model.lines"
    return "$rc"
}

# unit_tests FOLDER. Most of them wait, for a timeout of their own or for each other's threads: ten at once, whatever the processors.
unit_tests() {
    local rc=0
    ctest --test-dir "$1" --output-on-failure --no-tests=error -j 10 -R "${CHXA_ONLY:-.}" || rc=$?
    # Programs are what ctest counts; the checks in them are what we count. (The next ctest writes another log.)
    count_checks "$1/Testing/Temporary/LastTest.log"
    [[ $rc -eq 0 || -n $(ctest --test-dir "$1" -N -R "${CHXA_ONLY:-.}" | grep 'Test *#') ]] ||
        echo "No test program has '$CHXA_ONLY' in its name. All of them: ctest --test-dir $1 -N"
    return "$rc"
}

tier_unit() {
    unit_tests "$build"
}

# contract_tests FOLDER: every program once per engine; those of the stores, which know no ClickHouse, once.
contract_tests() {
    local folder=$1 engine rc=0
    local clickhouse=() stores=()
    for program in "$folder"/tests/contract_*; do
        [[ -x $program && -f $program ]] || continue
        if [[ ${program##*/} == contract_store_* ]]; then stores+=("$program"); else clickhouse+=("$program"); fi
    done
    [[ ${#clickhouse[@]} -gt 0 && ${#stores[@]} -gt 0 ]] || { echo "no contract tests were built"; return 1; }
    # A failed unit program has left its checks in the log, and they are counted already.
    local first_line
    settle_log
    first_line=$(($(wc -l < "$log") + 1))
    # All at once, for they mostly wait.
    local pid pids=()
    for engine in ${engines:-25.8 26.12}; do
        /usr/bin/python3 -B tests/lib/servers.py --clickhouse "$engine" --zookeeper -- \
            tests/lib/contract "$engine" "${clickhouse[@]}" &
        pids+=($!)
    done
    if [[ $this_tier != contract-26.12 ]]; then # contract-25.8 has them
        /usr/bin/python3 -B tests/lib/servers.py --zookeeper -- tests/lib/contract stores "${stores[@]}" &
        pids+=($!)
    fi
    for pid in "${pids[@]}"; do
        wait "$pid" || rc=1
    done
    count_checks "$log" "$first_line"
    return "$rc"
}

tier_contract() {
    contract_tests "$build"
}

tier_contract-25.8() { engines=25.8 tier_contract; }

tier_contract-26.12() { engines=26.12 tier_contract; }

# run_pytest ARGUMENT…
run_pytest() {
    local rc=0 version=${CHXA_CLICKHOUSE:-usual}
    [[ -x $CHXA_BUILD/chxad ]] || { echo "chxad was not built"; return 1; }
    if [[ " $continuing " == *" $this_tier "* ]]; then
        local -x PYTHONPATH=$root/tests/e2e/fixtures${PYTHONPATH:+:$PYTHONPATH}
        set -- "$@" -p resume "--continue-from=$(passed_lists "$this_tier")/$((++pytest_runs))-${version##*/}"
    fi
    "${pytest[@]}" "$@" || rc=$?
    count_pytest
    return "$rc"
}

# package_tests ARGUMENT…: the same on a Python that client/python supports. $package_python is a function of clients.py.
package_tests() {
    local python options=("${pytest[@]:1}")
    python=$(PYTHONPATH=tests/e2e/fixtures:tests/lib /usr/bin/python3 -B -c \
        "import clients; print(clients.pytest_on(clients.${package_python:-projects_python}()))") || return 1
    local pytest=("$python" "${options[@]}")
    echo "-- $("$python" --version)"
    # Some tests fork on purpose, of which Python warns in a process with threads.
    run_pytest "$@" -W error::DeprecationWarning -W 'ignore:This process:DeprecationWarning'
}

# package_files FOLDER: its test files that import client/python, also through other modules of the tests.
package_files() {
    local files=tests/e2e/fixtures/python_package.py before='' modules
    until [[ $files == "$before" ]]; do
        before=$files modules=python_package\|$(xargs basename -s .py <<< "$files" | paste -sd '|')
        files=$(grep -rlE --include='*.py' "^ *(from|import) ($modules)\b" tests/{e2e,fault,java,upgrade,containers,package} | sort)
    done
    grep -E "^${1%/}/(.*/)?test_[^/]*\$" <<< "$files"
}

# python_tests PATH… OPTION…: runs the files of package_files as package_tests, and the others on Debian's Python.
python_tests() {
    local all file own=() package=() others=() results=''
    all=$(package_files tests)
    while [[ $# -gt 0 && $1 != -* ]]; do
        if grep -qxF "${1%%::*}" <<< "$all"; then
            package+=("$1")
        else
            own+=("$1")
            for file in $all; do
                [[ $file != "${1%/}"/* ]] || package+=("$file") others+=("--ignore=$file")
            done
        fi
        shift
    done
    [[ ${#own[@]} == 0 ]] || { run_pytest "${own[@]}" "${others[@]}" "$@"; results+=" $?"; }
    [[ ${#package[@]} == 0 ]] || { package_tests "${package[@]}" "$@"; results+=" $?"; }
    [[ $results =~ ^( 0| 0 [05]| 5 0)$ ]] # with 5, pytest has selected no test
}

# only_in TIER ARGUMENT…: runs the files with the marker only_in("TIER"), and a folder whose conftest.py gives it to all tests.
# grep finds them, because importing some of them fetches what they need.
only_in() {
    local paths
    mapfile -t paths < <(grep -rlE --include='*.py' "^[^#\"']*mark\.only_in\(\"$1\"\)" tests | sed 's|/conftest\.py$||' | sort)
    [[ ${#paths[@]} -gt 0 ]] || { echo "no test is marked only_in(\"$1\")"; return 1; }
    "${runner:-python_tests}" "${paths[@]}" "${@:2}" "${pytest_words[@]}"
}

# The servers' folders go into memory, if there is room. Then nobody waits for a disk.
use_memory() {
    [[ -n ${CHXA_TEST_TMP:-} || ! -w /dev/shm ]] && return
    (($(df --output=avail -BG /dev/shm | tr -dc 0-9) < 6)) || export CHXA_TEST_TMP=/dev/shm
}

# The cases that tests/quick.txt lists, on 25.8.
tier_quick() {
    local files
    mapfile -t files < <(grep -oE '^ +[a-z]+ +[^ :]+' tests/quick.txt | awk '{ print "tests/" $2 }' | sort -u)
    use_memory
    CHXA_QUICK=only run_pytest "${files[@]}" -n 3 --dist loadfile "${pytest_words[@]}"
}

# The files and tests that the command line names, slow or not, in one process.
tier_files() {
    local file files program python=() recipes=() java=() rc=0
    mapfile -t files <<< "$CHXA_FILES"
    use_memory
    for file in "${files[@]}"; do
        program=$build/tests/$(c_program "$file")
        case $file in
        tests/contract/*.c) /usr/bin/python3 -B tests/lib/servers.py --clickhouse 25.8 --zookeeper -- tests/lib/contract 25.8 "$program" || rc=1 ;;
        *.c) ctest --test-dir "$build" --verbose --no-tests=error -R "^${program##*/}\$" | sed -En 's/^[0-9]+: //p' || rc=1 ;;
        tests/java*) java+=("$file") ;; # their conftest.py cannot be loaded beside another
        tests/e2e/recipes/*) recipes+=("$file") ;;
        *) python+=("$file") ;;
        esac
    done
    count_checks "$log"
    [[ ${#python[@]} == 0 ]] || CHXA_ALL_CASES=1 python_tests "${python[@]}" "${pytest_words[@]}" || rc=1
    [[ ${#recipes[@]} == 0 ]] || CHXA_ALL_CASES=1 package_python=oldest_python package_tests "${recipes[@]}" "${pytest_words[@]}" || rc=1
    [[ ${#java[@]} == 0 ]] || CHXA_ALL_CASES=1 python_tests "${java[@]}" "${pytest_words[@]}" || rc=1
    return "$rc"
}

# Workers with servers of their own, and whole files at a time. A test mostly waits, so there are three for two processors.
# (pytest's -v is not for two: xdist then asks the workers first, and may run the tests in a thread that gets no signals.)
tier_e2e() {
    use_memory
    # shellcheck disable=SC2046 # a list of words
    run_pytest tests/e2e $(package_files tests/e2e | sed 's/^/--ignore=/') -m "$unmarked" -n 3 --dist loadfile "${pytest_words[@]}"
}

tier_python() {
    use_memory
    # shellcheck disable=SC2046 # a list of words
    package_tests $(package_files tests/e2e) -m "$unmarked" -n 3 --dist loadfile "${pytest_words[@]}"
}

tier_e2e-full() {
    CHXA_ALL_PAIRS=1 python_tests tests/e2e -m "not only_in" -n 4 --dist loadfile "${pytest_words[@]}"
}

# fault_tests ARGUMENT…: what a killed process leaves is the same in memory, where nobody waits for a disk.
fault_tests() {
    use_memory
    python_tests "$@" "${pytest_words[@]}"
}

# These wait three quarters of their time, for restarts and time-outs.
tier_crash() {
    fault_tests tests/fault -m "$unmarked" -n 2 --dist loadfile
}

tier_slow() {
    local rc=0
    use_memory
    python_tests tests/e2e -m "$slow" -n 3 --dist loadfile "${pytest_words[@]}" || rc=1
    fault_tests tests/fault -m "$slow" -n 3 --dist loadfile || rc=1
    return "$rc"
}

tier_fault() {
    CHXA_ALL_PAIRS=1 fault_tests tests/fault --ignore tests/fault/test_kill_clickhouse.py -n 5 --dist load -m "not only_in"
}

# The jars are built first: one worker's Maven would rewrite the jar that the other's job is reading.
tier_upgrade() {
    export CHXA_ALL_PAIRS=1 CHXA_JAVA_BUILT=1
    local rc=0
    (cd client/java && mvn -B -q -Dstyle.color=never package) || return 1
    use_memory
    only_in upgrade -n 2 --dist load || rc=$?
    python_tests tests/java/test_connect_upgrade.py "${pytest_words[@]}" || rc=$?
    return "$rc"
}

tier_upgrade-short() {
    CHXA_SEEDS=${CHXA_SEEDS:-0-99} tier_upgrade
}

tier_sink() {
    export CHXA_SINK_KILLS=${CHXA_SINK_KILLS:-500} CHXA_ALL_PAIRS=1
    python_tests tests/e2e/{client/test_sink,client/test_load_files,python/test_python_faults}.py -rP "${pytest_words[@]}"
}

# quickstart_test SCRIPT: its build takes the objects of ours from the cache, and adds none that were compiled without -Werror.
quickstart_test() {
    local rc=0
    command -v ccache > /dev/null && export CMAKE_C_COMPILER_LAUNCHER=ccache CCACHE_READONLY=1
    "$1" || rc=$?
    count_lines
    return "$rc"
}

tier_quickstart() { quickstart_test tests/e2e/quickstart; }

tier_quickstart-cluster() { quickstart_test tests/e2e/quickstart_cluster; }

# java_tests ARGUMENT…: Maven brings some 400 MB of Flink and Spark when it runs for the first time.
java_tests() {
    (cd client/java && mvn -B -q -Dstyle.color=never package) || return 1
    CHXA_JAVA_BUILT=1 python_tests tests/java "$@" "${pytest_words[@]}"
}

# One process: a second one would compile the programs again, and start another Kafka and another Flink.
tier_java() {
    use_memory
    java_tests -m "$unmarked"
}

tier_java-slow() {
    use_memory
    java_tests -m "$slow" -n 2 --dist loadfile
}

tier_java-full() {
    CHXA_ALL_PAIRS=1 java_tests -m "not only_in" -n 2 --dist load
}

# What the ordinary tiers have for it; tests/e2e/fixtures/pairs.py chooses the tests.
oldest_version() {
    local rc=0 tier
    echo "-- ClickHouse 18.16"
    engines=18.16 tier_contract || rc=1
    for tier in e2e python crash java; do
        CHXA_CLICKHOUSE=18.16 "tier_$tier" || rc=1
    done
    return "$rc"
}

# Each newer version is fetched once, as some 170 MB. tests/lib/versions_tier.py chooses the tests.
tier_versions() {
    local rc=0 folder version
    for version in ${CHXA_CLICKHOUSE:-$(/usr/bin/python3 -B tests/lib/versions.py)}; do
        if [[ $version == 18.16 ]]; then
            oldest_version || rc=1
            continue
        fi
        for folder in e2e fault; do
            echo "-- ClickHouse $version, tests/$folder"
            CHXA_ALL_PAIRS=1 CHXA_CLICKHOUSE=$version CHXA_KILL_ROUNDS=${CHXA_KILL_ROUNDS:-1} PYTHONPATH=tests/lib:tests/e2e/fixtures \
                fault_tests "tests/$folder" -p versions_tier -n 2 --dist load || rc=1
        done
    done
    return "$rc"
}

tier_newest() {
    local rc=0
    CHXA_CLICKHOUSE=$(/usr/bin/python3 -B tests/lib/versions.py | awk '{ print $NF }')
    export CHXA_CLICKHOUSE
    tier_quick || rc=1
    tier_versions || rc=1
    return "$rc"
}

tier_sweep() {
    local rc=0 version
    use_memory
    for version in ${CHXA_CLICKHOUSE:-25.8 26.12}; do
        echo "-- ClickHouse $version"
        CHXA_CLICKHOUSE=$version only_in sweep -n 2 --dist load || rc=1
    done
    /usr/bin/python3 -B tests/sweep/report.py "$logs/sweep"
    return "$rc"
}

tier_s3() {
    local rc=0
    CHXA_TEST_S3=1 python_tests tests/e2e/tables/test_tiers.py "${pytest_words[@]}" || rc=$?
    CHXA_TEST_S3=1 fault_tests tests/fault/test_script.py -m big || rc=$?
    return "$rc"
}

tier_cdc() {
    (cd client/java && mvn -B -q -Dstyle.color=never package) || return 1
    use_memory
    CHXA_JAVA_BUILT=1 only_in cdc
}

tier_flink-cluster() {
    (cd client/java && mvn -B -q -Dstyle.color=never -pl flink -am package) || return 1
    use_memory
    CHXA_FLINK_PROCESSES=1 CHXA_JAVA_BUILT=1 only_in flink-cluster tests/java/test_flink_stories.py
}

# On 25.8 unless another version is asked for: that is a whole server, as in production.
tier_jdbc() {
    (cd client/java && mvn -B -q -Dstyle.color=never -pl jdbc -am package) || return 1
    CHXA_CLICKHOUSE=${CHXA_CLICKHOUSE:-25.8} CHXA_JAVA_BUILT=1 only_in jdbc tests/java/test_jdbc_calls.py
}

tier_spark() {
    local rc=0 version
    (cd client/java && mvn -B -q -Dstyle.color=never -pl spark -am package) || return 1
    use_memory
    for version in ${CHXA_SPARK:-3.5.10 4.3.0}; do
        echo "-- Spark $version"
        tests/lib/install spark "$version" || return 1
        CHXA_SPARK=$version CHXA_JAVA_BUILT=1 only_in spark || rc=1
    done
    return "$rc"
}

tier_go() {
    only_in go
}

# On the oldest Python of client/python, which is the newest one of dlt.
tier_tools() {
    use_memory
    runner=package_tests package_python=oldest_python only_in tools
}

# The short run's cases with the programs of the tarball. A release has no fault points, which those in tests/fault need.
quick_on_release() {
    local folder=$build-unpacked pytest_words=(--deselect fault/ "${pytest_words[@]}")
    rm -rf "$folder" && mkdir "$folder" || return 1
    tar -xzf "$CHXA_RELEASE"/*-x86_64.tar.gz -C "$folder" --strip-components=2 --wildcards '*/bin/chxa' '*/sbin/chxad' || return 1
    ln -s "$build"/{tests,examples,client} "$folder"
    CHXA_BUILD=$folder tier_quick
}

tier_package() {
    local rc=0
    if [[ -z ${CHXA_RELEASE:-} ]]; then
        CHXA_RELEASE=$build-packages/release
        rm -rf "$CHXA_RELEASE"
        deploy/release "$CHXA_RELEASE" || return 1
    fi
    CHXA_RELEASE=$(realpath -e "$CHXA_RELEASE") || return 1
    export CHXA_RELEASE
    tests/package/run "$CHXA_RELEASE" "$build-packages" || rc=1
    count_lines
    only_in package || rc=1
    quick_on_release || rc=1
    return "$rc"
}

tier_containers() {
    only_in containers
}

tier_kill() {
    local rc=0
    CHXA_ALL_PAIRS=1 "${pytest[@]}" -rP tests/fault/test_kill_clickhouse.py tests/fault/test_found.py \
        "${pytest_words[@]}" || rc=$?
    count_pytest
    return "$rc"
}

tier_bench() {
    local folder=$build-release
    targets=programs configure_and_build "$folder" || return 1
    CHXA_BUILD=$folder tests/bench/run --no-build --out "$build/bench" || return 1
    count_here 1 0 0
}

tier_soak() {
    local rc=0
    /usr/bin/python3 -B tests/fault/soak.py --minutes "${CHXA_SOAK_MINUTES:-5}" || rc=$?
    count_lines
    return "$rc"
}

tier_soak-shards() {
    local rc=0
    /usr/bin/python3 -B tests/fault/soak_shards.py --minutes "${CHXA_SOAK_MINUTES:-5}" || rc=$?
    count_lines
    return "$rc"
}

tier_soak-copies() {
    local rc=0
    /usr/bin/python3 -B tests/fault/soak_copies.py --minutes "${CHXA_SOAK_MINUTES:-5}" || rc=$?
    count_lines
    return "$rc"
}

tier_soak-migrations() {
    local rc=0
    use_memory
    /usr/bin/python3 -B tests/fault/soak_migrations.py --minutes "${CHXA_SOAK_MINUTES:-15}" "${pytest_words[@]}" || rc=$?
    count_lines
    return "$rc"
}

soak_store() {
    /usr/bin/python3 -B tests/fault/soak_store.py --minutes "${CHXA_SOAK_MINUTES:-5}" "$@" || { count_here 0 1 0; return 1; }
    count_here 1 0 0
}

tier_soak-ensemble() { soak_store --ensemble; }

tier_keeper() {
    local rc=0 given=${CHXA_TEST_STORE:+--store=$CHXA_TEST_STORE}
    /usr/bin/python3 -B tests/lib/given_store.py ${given:+"$given"} "$build"/tests/contract_store_* || rc=$?
    count_checks "$log"
    [[ $rc == 0 ]] || return "$rc"
    [[ -n $given ]] || fault_tests tests/fault/test_crash_keeper.py || rc=$?
    soak_store "${given:---proxy}" || rc=$?
    return "$rc"
}

# The tests marked sanitized, folder by folder.
sanitized_tests() {
    local folder files rc=0
    for folder in e2e fault upgrade; do
        mapfile -t files < <(grep -rl --include='test_*.py' 'mark\.sanitized' "tests/$folder")
        [[ ${#files[@]} == 0 ]] || python_tests "${files[@]}" -m "sanitized and not (slow or big)" -n 2 --dist load "${pytest_words[@]}" || rc=1
    done
    return "$rc"
}

# under_sanitizers FUNCTION…: each gets the build's folder. It is not optimized, because the compiler would take longer
# than the tests. AddressSanitizer reports into files, so that a finding also counts in a process whose end no test looks at.
under_sanitizers() {
    local folder=$build-sanitizers rc=0 tests report
    configure_and_build "$folder" -DCHXA_ASAN=ON -DCHXA_UBSAN=ON -DCHXA_FAULTS=ON -DCMAKE_BUILD_TYPE=None \
        -DCMAKE_C_FLAGS=-g1 -DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=gold || return 1
    export ASAN_OPTIONS=exitcode=99:log_path=$logs/finding UBSAN_OPTIONS=exitcode=99:print_stacktrace=1
    rm -f "$logs"/finding.*
    for tests in "$@"; do
        CHXA_BUILD=$folder "$tests" "$folder" || rc=1
    done
    for report in "$logs"/finding.*; do
        ! grep -s -A 60 'ERROR: ' "$report" || rc=1
    done
    return "$rc"
}

tier_sanitizers() { under_sanitizers unit_tests sanitized_tests; }

tier_sanitizers-short() { engines=25.8 under_sanitizers tier_quick contract_tests; }

tier_asan() {
    local folder=$build-asan rc=0
    configure_and_build "$folder" -DCHXA_ASAN=ON -DCHXA_UBSAN=ON || return 1
    export ASAN_OPTIONS=detect_stack_use_after_return=1:strict_string_checks=1
    export UBSAN_OPTIONS=print_stacktrace=1
    unit_tests "$folder" || rc=1
    contract_tests "$folder" || rc=1
    CHXA_SINK_KILLS=8 CHXA_BUILD=$folder python_tests tests/e2e -m "not (memory or only_in)" -n 4 --dist loadfile "${pytest_words[@]}" || rc=1
    return "$rc"
}

tier_tsan() {
    local folder=$build-tsan rc=0
    configure_and_build "$folder" -DCHXA_TSAN=ON || return 1
    unit_tests "$folder" || rc=1
    contract_tests "$folder" || rc=1
    return "$rc"
}

# No fork: what a test's process leaks, it shows itself.
tier_valgrind() {
    local program rc=0
    for program in "$build"/tests/unit_client_test_*; do
        CK_FORK=no CK_DEFAULT_TIMEOUT=0 timeout 300 valgrind -q --leak-check=full \
            --errors-for-leak-kinds=definite,indirect --error-exitcode=9 "$program" || {
            echo "failed: ${program##*/} ended with $?"
            rc=1
        }
    done
    count_checks "$log"
    return "$rc"
}

# fuzz_target FOLDER NAME. What is found stays in the build's folder; as a file of the corpus it is a test.
fuzz_target() {
    local name=$2 found=$1/found/$2
    local words=(-max_total_time="${CHXA_FUZZ_SECONDS:-60}" -artifact_prefix="$found-" -timeout=10 -print_final_stats=1)
    [[ -e tests/fuzz/$name.dict ]] && words+=(-dict="tests/fuzz/$name.dict")
    mkdir -p "$found"
    if "$1/tests/fuzz_$name" "${words[@]}" "$found" "tests/fuzz/corpus/$name" > "$found.log" 2>&1; then
        echo "passed: $name ($(sed -n 's/^stat::number_of_executed_units: //p' "$found.log") inputs)"
    else
        printf '%s\nfailed: %s\n' "$(grep -av '^#' "$found.log" | tail -n 60)" "$name"
    fi
}

# One target for each processor at a time.
tier_fuzz() {
    local folder=$build-fuzz name names
    mapfile -t names < <(basename -s .c tests/fuzz/fuzz_*.c | cut -d_ -f2- | grep -E -e "${CHXA_ONLY:-.}")
    [[ ${#names[@]} -gt 0 ]] || { echo "No target of tests/fuzz has '$CHXA_ONLY' in its name."; return 1; }
    CC=clang-22 targets=${names[*]/#/fuzz_} \
        configure_and_build "$folder" -DCHXA_FUZZ=ON -DCHXA_ASAN=ON -DCHXA_UBSAN=ON -DCHXA_WERROR=OFF || return 1
    for name in "${names[@]}"; do
        (($(jobs -pr | wc -l) < $(nproc))) || wait -n
        fuzz_target "$folder" "$name" &
    done
    wait
    count_lines
    ! grep -aq '^failed: ' "$log"
}
