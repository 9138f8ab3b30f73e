# SPDX-License-Identifier: Apache-2.0
# The cluster two_shards (cluster.xml): two ClickHouse servers, each with its chxad, and the nodes' ZooKeeper.
#   export CLICKHOUSE_PASSWORD=…    # of the user chxa, which this file makes in ClickHouse
#   (umask 022; echo "$CLICKHOUSE_PASSWORD" > deploy/container/password)
#   podman compose -f deploy/container/compose.yaml up --build
#   export CHXA_URL=http://127.0.0.1:8124 CHXA_USER=chxa CHXA_PASSWORD=$CLICKHOUSE_PASSWORD    # node n1; n2 has port 8125
x-clickhouse: &clickhouse
  image: docker.io/clickhouse/clickhouse-server:26.7
  restart: always
  ulimits: {nofile: 262144}
  configs: [{source: cluster, target: /etc/clickhouse-server/config.d/cluster.xml}]
  environment:
    CLICKHOUSE_USER: chxa
    CLICKHOUSE_PASSWORD: ${CLICKHOUSE_PASSWORD:?}

# Beside its ClickHouse: in the same network, and with the same files at the same path. Other machines can connect, so chxad
# lets nobody in without a password.
x-chxad: &chxad
  image: chxa
  build: {context: ../.., dockerfile: deploy/container/Containerfile}
  restart: always
  stop_grace_period: 45s
  secrets: [password]

services:
  zookeeper:
    image: docker.io/library/zookeeper:3.8
    restart: always
    volumes: [zookeeper-data:/data, zookeeper-log:/datalog]

  clickhouse1:
    <<: *clickhouse
    ports: ["127.0.0.1:8123:8123", "127.0.0.1:8124:8124"]
    volumes: [clickhouse1:/var/lib/clickhouse]
  chxad1:
    <<: *chxad
    network_mode: service:clickhouse1
    volumes: [clickhouse1:/var/lib/clickhouse]
    command: [--node, n1, --listen, "0.0.0.0:8124", --advertise, "http://clickhouse1:8124", --store, "zookeeper:zookeeper:2181/chxa",
              --clickhouse_user, chxa, --clickhouse_password_file, /run/secrets/password, --forward, "true",
              --clickhouse_addresses, "clickhouse1:9000"]
    depends_on: [clickhouse1, zookeeper]

  clickhouse2:
    <<: *clickhouse
    ports: ["127.0.0.1:8125:8124"]
    volumes: [clickhouse2:/var/lib/clickhouse]
  chxad2:
    <<: *chxad
    network_mode: service:clickhouse2
    volumes: [clickhouse2:/var/lib/clickhouse]
    command: [--node, n2, --listen, "0.0.0.0:8124", --advertise, "http://clickhouse2:8124", --store, "zookeeper:zookeeper:2181/chxa",
              --clickhouse_user, chxa, --clickhouse_password_file, /run/secrets/password, --forward, "true",
              --clickhouse_addresses, "clickhouse2:9000"]
    depends_on: [clickhouse2, zookeeper]

configs:
  cluster: {file: ./cluster.xml}

secrets:
  password: {file: ./password}

volumes:
  zookeeper-data:
  zookeeper-log:
  clickhouse1:
  clickhouse2:
