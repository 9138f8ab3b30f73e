#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Counts the tests of a tier from its log, for tests/run. The file $counts holds three sums: passed, failed and skipped.
# shellcheck disable=SC2154 # tests/run sets log and counts

# Our output reaches $log through a pipe, a moment later: waits until all of it is there.
settle_log() {
    local mark="-- counted at $SECONDS s, process $BASHPID"
    echo "$mark"
    for _ in {1..200}; do
        grep -qxF -e "$mark" "$log" && return
        sleep 0.05
    done
}

count_here() {
    local passed=0 failed=0 skipped=0
    [[ -e $counts ]] && read -r passed failed skipped < "$counts"
    echo "$((passed + $1)) $((failed + $2)) $((skipped + $3))" > "$counts"
}

# count_checks FILE [FIRST_LINE]: libcheck's "100%: Checks: 12, Failures: 0, Errors: 0", and our "skipped: <program>" for exit 77.
count_checks() {
    settle_log
    read -r passed failed skipped < <(awk -v first="${2:-1}" '
        NR < first { next }
        /^[0-9]+%: Checks: / {
            gsub(",", ""); bad = $5 + $7; passed += $3 - bad; failed += bad
        }
        /^skipped: / { skipped++ }
        /^(failed|timed out): / { failed++ }
        END { print passed + 0, failed + 0, skipped + 0 }' "$1")
    count_here "$passed" "$failed" "$skipped"
}

# "passed: …", "failed: …", "skipped: …" at the head of a line, of the log or of another file.
count_lines() {
    local lines=${1:-$log}
    settle_log
    count_here "$(grep -c '^passed: ' "$lines")" "$(grep -c '^failed: ' "$lines")" "$(grep -c '^skipped: ' "$lines")"
}

# pytest's closing line: "3 failed, 40 passed, 2 skipped, 1 error in 12.34s".
count_pytest() {
    local line word
    settle_log
    line=$(grep -E '^(=+ )?([0-9]+ (passed|failed|skipped|error|deselected|warning)|no tests ran).* in [0-9.]+s' "$log" | tail -n 1)
    local -A number=()
    for word in passed failed skipped error; do
        number[$word]=$(grep -oE "[0-9]+ $word" <<< "$line" | grep -oE '[0-9]+' || echo 0)
    done
    count_here "${number[passed]}" "$((number[failed] + number[error]))" "${number[skipped]}"
}
