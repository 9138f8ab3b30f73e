#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2154,SC2034 # deploy/quickstart reads this file, and shares its variables
#
# Which ClickHouse deploy/quickstart starts. $private names it, and is the name of its data folder:
#
#   clickhouse-25.8     the whole server, from chDB's package on PyPI      --25.8
#   clickhouse          the installed program, or else Debian's 18.16      --debian
#   clickhouse-modern   chDB's embedded engine 26.7, from npm              --modern
#
# No engine opens another one's data. Without a flag, a folder always gets the same engine, so that its tables are
# there again. The file `engine` names that one. Earlier releases did not write the file.

asked='' # the engine that a flag names

# usual_engine FOLDER DATA_PARENT: the engine that this folder gets without a flag
usual_engine() {
    local engine=''
    [[ ! -r $1/engine ]] || engine=$(< "$1/engine")
    case $engine in
    "$whole" | clickhouse | clickhouse-modern) say "$engine" ;;
    '')
        for engine in clickhouse clickhouse-modern; do
            [[ -d $2/$engine ]] && say "$engine" && return
        done
        say "$whole"
        ;;
    *) die "$1/engine names a ClickHouse that this release does not know: $engine" ;;
    esac
}

# fetch_whole DATA_FOLDER: sets $wheel_folder, or $misfit to the reason why the package is of no use here
fetch_whole() {
    local lib=$root/tests/lib log=$build/chdb.log package
    if [[ $(uname -m) != x86_64 && $(uname -m) != aarch64 ]]; then
        misfit="its package is for x86-64 and 64-bit ARM, and this machine is $(uname -m)"
    elif ! "$lib/install" pip; then
        return 1
    elif ! {
        read -ra package < <(cd "$lib" && /usr/bin/python3 -B -c \
            'import versions; v = versions.VERSIONS["25.8"]; print(v.package, v.release, v.sha256)') \
            && wheel_folder=$("$lib/install" wheel "${package[@]}" | tail -n 1)
    } > "$log" 2>&1; then
        misfit="its package could not be downloaded (see $log)"
    elif [[ ! -d $1 ]] && ! (cd "$lib" && /usr/bin/python3 -B -c \
        'import chdb_wheel, os, sys; chdb_wheel.load(sys.argv[1]); os._exit(0)' "$wheel_folder") > "$log" 2>&1; then
        misfit="its library does not load on this machine (see $log)"
    fi
}

# choose_engine FOLDER DATA_PARENT: sets $private, from the flag in $asked or from the folder
choose_engine() {
    local folder=$1 data=$2 usual misfit=''
    usual=$(usual_engine "$folder" "$data")
    private=${asked:-$usual}
    if [[ $private == "$whole" ]]; then
        step "fetching ClickHouse 25.8" fetch_whole "$data/$whole"
        if [[ -n $misfit ]]; then
            clickhouse_program > /dev/null || apt-cache show clickhouse-server > /dev/null 2>&1 \
                || die "ClickHouse 25.8 cannot run here: $misfit. Install a ClickHouse, and set CLICKHOUSE_URL"
            die "ClickHouse 25.8 cannot run here: $misfit. --debian starts Debian's 18.16, with data of its own"
        fi
        usual=$private
    elif [[ -z $asked ]]; then
        say "  Keeping the ClickHouse that has this folder's data. --25.8 starts 25.8, with data of its own."
    fi
    say "$usual" > "$folder/engine"
}

# advise_on_version VERSION
advise_on_version() {
    [[ $1 != 18.* ]] || say "    Debian's ClickHouse is from 2018, too old for most client libraries. They work with --25.8."
}

# ask_for FLAG
ask_for() {
    [[ -z $asked ]] || usage
    [[ -z ${CLICKHOUSE_URL:-} ]] || die "$1 starts a ClickHouse of its own: unset CLICKHOUSE_URL"
    case $1 in
    --25.8) asked=$whole ;;
    --debian) asked=clickhouse ;;
    --modern)
        [[ $(uname -m) == x86_64 ]] || die "--modern needs x86-64; install ClickHouse, and set CLICKHOUSE_URL"
        asked=clickhouse-modern
        ;;
    esac
}
