# SPDX-License-Identifier: Apache-2.0
# The cluster two_shards (cluster.xml): two ClickHouse servers, each with its chxad, and a ZooKeeper.
# deploy/docs/install.md has the commands. For a first try, take one-server/compose.yaml.
x-clickhouse: &clickhouse
  image: docker.io/clickhouse/clickhouse-server:26.7
  restart: always
  stop_grace_period: 45s
  depends_on: [zookeeper]
  environment:
    CLICKHOUSE_USER: admin
    CLICKHOUSE_DEFAULT_ACCESS_MANAGEMENT: "1"
    CHXAD_PASSWORD: ${CLICKHOUSE_PASSWORD:?set it to the content of the file password}
    ADMIN_PASSWORD: ${ADMIN_PASSWORD}
    LOADER_PASSWORD: ${LOADER_PASSWORD}
  entrypoint: # a user without a password of its own gets that of chxad's account
    - bash
    - -c
    - CLICKHOUSE_PASSWORD=$${ADMIN_PASSWORD:-$$CHXAD_PASSWORD} LOADER_PASSWORD=$${LOADER_PASSWORD:-$$CHXAD_PASSWORD} exec /entrypoint.sh

# Each has the files of its ClickHouse at the same path. It does not share that container's network, which a restart replaces.
x-chxad: &chxad
  image: chxa:0.10.0
  build: {context: ../.., dockerfile: deploy/container/Containerfile}
  restart: always
  stop_grace_period: 45s
  secrets: [password]
  healthcheck: {test: [CMD, chxad-health], interval: 10s, start_period: 60s} # podman's own image format drops the image's

services:
  zookeeper:
    image: docker.io/library/zookeeper:3.8
    restart: always
    volumes: [zookeeper-data:/data, zookeeper-log:/datalog]

  clickhouse1:
    <<: *clickhouse
    hostname: clickhouse1
    ports: ["127.0.0.1:8123:8123"]
    volumes:
      - clickhouse1:/var/lib/clickhouse
      - &cluster ./cluster.xml:/etc/clickhouse-server/config.d/cluster.xml:ro,z
      - &users ./users.xml:/etc/clickhouse-server/users.d/chxa.xml:ro,z
  chxad1:
    <<: *chxad
    ports: ["127.0.0.1:8124:8124"]
    volumes: [clickhouse1:/var/lib/clickhouse]
    command: [--node, n1, --listen, "0.0.0.0:8124", --advertise, "http://chxad1:8124", --store, "zookeeper:zookeeper:2181/chxa",
              --clickhouse_user, chxa, --clickhouse_password_file, /run/secrets/password, --forward, "true",
              --clickhouse, "http://clickhouse1:8123", --clickhouse_addresses, "clickhouse1:9000"]
    depends_on: [clickhouse1, zookeeper]

  clickhouse2:
    <<: *clickhouse
    hostname: clickhouse2
    volumes: [clickhouse2:/var/lib/clickhouse, *cluster, *users]
  chxad2:
    <<: *chxad
    ports: ["127.0.0.1:8125:8124"]
    volumes: [clickhouse2:/var/lib/clickhouse]
    command: [--node, n2, --listen, "0.0.0.0:8124", --advertise, "http://chxad2:8124", --store, "zookeeper:zookeeper:2181/chxa",
              --clickhouse_user, chxa, --clickhouse_password_file, /run/secrets/password, --forward, "true",
              --clickhouse, "http://clickhouse2:8123", --clickhouse_addresses, "clickhouse2:9000"]
    depends_on: [clickhouse2, zookeeper]

secrets:
  password: {file: ./password}

volumes:
  zookeeper-data:
  zookeeper-log:
  clickhouse1:
  clickhouse2:
