#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2154,SC2034 # deploy/quickstart reads this file, and shares its variables
#
# `deploy/quickstart cluster`: ZooKeeper and two shards, each a ClickHouse with its chxad. One transaction writes into a
# Distributed table. Shard 2 is killed after the prepare and started again, and every row arrives once.
# With 25.8, a third machine follows, as a replica beside shard 1: quickstart-copies.sh.

cluster=$state/cluster
# Ports. Those of the machines are indexed by their number; 1 and 2 are the shards.
zookeeper_port='' http_ports=() tcp_ports=() chxad_ports=() replica_ports=()

# ---- the servers ----

# Prints nothing if none of them was running.
stop_cluster() {
    local folder name
    for name in chxad clickhouse zookeeper; do
        for folder in "$cluster"/shard{1,2,3} "$cluster"; do
            if is_running "$folder" "$name"; then
                stop_process "$folder" "$name"
            fi
        done
    done
}

is_taken() { (exec 3<> "/dev/tcp/127.0.0.1/$1") 2> /dev/null; }

# The same as last time, if they are free: shells and jobs have them.
choose_ports() {
    local ports=() port i
    [[ ! -r $cluster/ports ]] || read -ra ports < "$cluster/ports"
    for i in {0..12}; do
        port=${ports[i]:-}
        while [[ -z $port || " ${ports[*]:0:i} " == *" $port "* ]] || is_taken "$port"; do
            port=$(free_port)
        done
        ports[i]=$port
    done
    say "${ports[*]}" > "$cluster/ports"
    zookeeper_port=${ports[0]}
    http_ports=('' "${ports[@]:1:2}" "${ports[7]}") tcp_ports=('' "${ports[@]:3:2}" "${ports[8]}")
    chxad_ports=('' "${ports[@]:5:2}" "${ports[9]}") replica_ports=('' "${ports[@]:10:3}")
}

# wait_until FOLDER NAME COMMAND…: waits until the command succeeds, while that process runs
wait_until() {
    local folder=$1 name=$2 until=$((SECONDS + 120))
    shift 2
    while ((SECONDS < until)) && is_running "$folder" "$name"; do
        "$@" > /dev/null 2>&1 && return
        sleep 0.1
    done
    tail -n 20 "$folder/$name.log" >&2
    die "$name did not start; its log is $folder/$name.log"
}

start_zookeeper() {
    "$root/tests/lib/install" zookeeper
    cat > "$cluster/zoo.cfg" << END
tickTime=500
dataDir=$cluster/zookeeper
clientPortAddress=127.0.0.1
clientPort=$zookeeper_port
admin.enableServer=false
END
    start_process "$cluster" "$me" zookeeper env JMXDISABLE=true "ZOO_LOG_DIR=$cluster" JVMFLAGS=-Xmx256m \
        /usr/share/zookeeper/bin/zkServer.sh start-foreground "$cluster/zoo.cfg"
    wait_until "$cluster" zookeeper is_taken "$zookeeper_port"
}

# ask_shard NUMBER STATEMENT
ask_shard() {
    local url=http://127.0.0.1:${http_ports[$1]}
    ask "$2"
}

shard_xml() { say "<shard><replica><host>127.0.0.1</host><port>${tcp_ports[$1]}</port></replica></shard>"; }

# start_shard NUMBER: its ClickHouse, then its chxad
start_shard() {
    local folder=$cluster/shard$1 more options=()
    more="<tcp_port>${tcp_ports[$1]}</tcp_port>
  <remote_servers><two_shards>$(shard_xml 1)$(shard_xml 2)</two_shards></remote_servers>"
    [[ $private != "$whole" ]] || more+="
  <zookeeper><node><host>127.0.0.1</host><port>$zookeeper_port</port></node></zookeeper>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>${replica_ports[$1]}</interserver_http_port>"
    mkdir -p "$folder/$private"
    spawn_clickhouse "$folder" "${http_ports[$1]}" "$more"
    wait_until "$folder" clickhouse ask_shard "$1" 'SELECT 1'
    [[ $private != "$whole" ]] || options=(--native_listen 127.0.0.1:0 --clickhouse_native "127.0.0.1:${tcp_ports[$1]}")
    # A copy, so that a rebuild does not touch what runs.
    install -m 755 "$build/chxad" "$folder/chxad"
    start_process "$folder" "$me" chxad "$folder/chxad" --node "n$1" --listen "127.0.0.1:${chxad_ports[$1]}" \
        --store "zookeeper:127.0.0.1:$zookeeper_port/chxa-$private" --session_timeout_ms 4000 \
        --clickhouse "http://127.0.0.1:${http_ports[$1]}" "${options[@]}"
    wait_until "$folder" chxad curl --silent --fail --max-time 5 "http://127.0.0.1:${chxad_ports[$1]}/readyz"
}

# kill_shard NUMBER: as if its machine had crashed
kill_shard() {
    local folder=$cluster/shard$1 name pid
    for name in chxad clickhouse; do
        is_running "$folder" "$name" || die "$name of shard $1 has ended by itself; its log is $folder/$name.log"
        read -r pid _ < "$folder/$name.pid"
        kill -9 "$pid"
    done
    wait_until "$cluster" zookeeper is_down "$1"
}

# is_down NUMBER: ZooKeeper has noticed it
is_down() { [[ $("$build/chxa" nodes --url "$chxad") =~ n$1\ +DOWN ]]; }

# ---- the transaction ----

make_tables() {
    local shard columns="name String, version String, section String, size_kb UInt64"
    for shard in 1 2; do
        ask_shard "$shard" "CREATE DATABASE IF NOT EXISTS $database"
        ask_shard "$shard" "DROP TABLE IF EXISTS $database.packages"
        ask_shard "$shard" "DROP TABLE IF EXISTS $database.packages_local"
        ask_shard "$shard" "CREATE TABLE $database.packages_local ($columns)
            ENGINE = MergeTree PARTITION BY tuple() ORDER BY name"
        ask_shard "$shard" "CREATE TABLE $database.packages ($columns)
            ENGINE = Distributed(two_shards, $database, packages_local, cityHash64(name))"
    done
}

# show_shard NUMBER WHEN EXPECTED
show_shard() {
    local rows
    rows=$(ask_shard "$1" "SELECT count() FROM $database.packages_local")
    printf '  rows on shard %s %-55s == %s\n' "$1" "$2" "$rows"
    [[ $rows == "$3" ]] || die "that is wrong, it should be $3: please report it, with the logs in $cluster"
}

# rows_for NUMBER FILE: how many of these rows the sharding key sends to that shard
rows_for() {
    local names
    names=$(cut -f 1 "$2" | sed "s/.*/'&'/" | paste -sd ,)
    ask_shard 1 "SELECT countIf(cityHash64(name) % 2 = $1 - 1) FROM (SELECT arrayJoin([$names]) AS name)"
}

# commit_is_refused XID: shows the error
commit_is_refused() {
    local path=/v1/transactions/$1/commit answer
    answer=$(curl --silent --show-error --max-time 60 --request POST --data '' "$chxad$path")
    [[ $answer == *'"BLOCKED"'*'shard 2'* ]] || die "the commit should wait for shard 2, but its answer is: $answer"
    printf '  %-4s %-66s -> %s\n' POST "$path" "BLOCKED, retryable"
}

run_over_shards() {
    local rows=$work/packages.tsv id expected=() shard
    id=quickstart-$(date +%y%m%d%H%M%S)-$$
    list_packages > "$rows"
    for shard in 1 2; do
        expected[shard]=$(rows_for "$shard" "$rows")
    done
    say "The $(wc -l < "$rows") packages of this machine go into a Distributed table, through node n1:"
    api PUT "/v1/transactions/$id"
    api POST "/v1/transactions/$id/writes?query=INSERT%20INTO%20$database.packages%20FORMAT%20TabSeparated" "$rows"
    api POST "/v1/transactions/$id/prepare"
    show_shard 1 "prepared, before commit" 0
    show_shard 2 "prepared, before commit" 0
    say
    say "Shard 2 gets kill -9, ClickHouse and chxad. The commit waits for it, and shard 1 shows nothing:"
    kill_shard 2
    commit_is_refused "$id"
    show_shard 1 "while shard 2 is down" 0
    say
    say "  \$ chxa show $id"
    "$build/chxa" show --url "$chxad" "$id" | sed 's/^./  &/'
    say
    say "Shard 2 comes back, and the client repeats its commit:"
    step "starting shard 2" start_shard 2
    "$build/chxa" commit --url "$chxad" --deadline 60s "$id" | sed 's/^/  /'
    show_shard 1 "after commit" "${expected[1]}"
    show_shard 2 "after commit" "${expected[2]}"
    ask_shard 1 "SELECT name, version, section, size_kb FROM $database.packages FORMAT TSVRaw" | sort > "$work/stored.tsv"
    sort "$rows" | cmp -s - "$work/stored.tsv" || die "the table differs from the file: please report it"
    say "  $database.packages has each of the $(wc -l < "$work/stored.tsv") rows once."
}

start_cluster() {
    say "chxa quickstart, with two shards"
    step "installing what is missing" "$root/tests/lib/install" build
    step "building chxad and chxa" build_chxa
    credentials=()
    mkdir -p "$cluster"
    choose_engine "$cluster" "$cluster/shard1"
    stop_cluster > /dev/null
    choose_ports
    step "starting ZooKeeper" start_zookeeper
    step "starting shard 1" start_shard 1
    step "starting shard 2" start_shard 2
    make_tables
    chxad=http://127.0.0.1:${chxad_ports[1]}
    say
    run_over_shards
    say
    if [[ $private == "$whole" ]]; then
        run_with_copies
        say
    fi
    say "Done in $((SECONDS - started_at)) s. Left running, with data and logs in $cluster:"
    say "  ZooKeeper  127.0.0.1:$zookeeper_port"
    for shard in 1 2; do
        say "  shard $shard    ClickHouse $(ask_shard "$shard" 'SELECT version()') http://127.0.0.1:${http_ports[shard]}" \
            "  chxad n$shard http://127.0.0.1:${chxad_ports[shard]}"
    done
    advise_on_version "$(ask_shard 1 'SELECT version()')"
    say "Use:   export CHXA=$chxad CHXA_URL=$chxad PATH=$(printf %q "$cluster/bin:$build"):\$PATH"
    say "       chxa list --all --branches"
    offer_client "$cluster/shard1" "$cluster/bin"
    say "       The cluster's name in ClickHouse is two_shards. deploy/docs/cluster.md says more."
    say "Stop:  deploy/quickstart stop"
}
