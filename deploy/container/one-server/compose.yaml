# SPDX-License-Identifier: Apache-2.0
# One ClickHouse with one chxad, which keeps its records in SQLite. deploy/container/quickstart starts it.
# The default passwords are for a trial: set your own before you open the ports to other machines.
services:
  clickhouse:
    image: docker.io/clickhouse/clickhouse-server:25.8
    restart: unless-stopped
    stop_grace_period: 45s
    ports: ["127.0.0.1:${CLICKHOUSE_PORT:-8123}:8123"]
    environment:
      CLICKHOUSE_USER: admin
      CLICKHOUSE_PASSWORD: ${ADMIN_PASSWORD:-admin}
      CLICKHOUSE_DEFAULT_ACCESS_MANAGEMENT: "1"
      CHXAD_PASSWORD: ${CHXAD_PASSWORD:-chxa}
      LOADER_PASSWORD: ${LOADER_PASSWORD:-loader}
    volumes:
      - clickhouse:/var/lib/clickhouse
      - ../users.xml:/etc/clickhouse-server/users.d/chxa.xml:ro,z

  chxad:
    image: chxa:0.10.0
    build: {context: ../../.., dockerfile: deploy/container/Containerfile}
    restart: unless-stopped
    stop_grace_period: 45s
    depends_on: [clickhouse]
    # The port is the same inside, so the advertised address also serves the command chxa in this container.
    ports: ["127.0.0.1:${CHXAD_PORT:-8124}:${CHXAD_PORT:-8124}"]
    environment:
      CHXAD_PASSWORD: ${CHXAD_PASSWORD:-chxa}
      # Only for the command chxa:
      CHXA_URL: http://127.0.0.1:${CHXAD_PORT:-8124}
      CHXA_USER: admin
      CHXA_PASSWORD: ${ADMIN_PASSWORD:-admin}
    # chxad takes its password only from a file.
    entrypoint: [sh, -c, '(umask 077; printenv CHXAD_PASSWORD > /dev/shm/password) && exec chxad "$$@"', chxad]
    command:
      - --node=n1
      - --listen=0.0.0.0:${CHXAD_PORT:-8124}
      - --advertise=http://127.0.0.1:${CHXAD_PORT:-8124}
      - --clickhouse=http://clickhouse:8123
      - --clickhouse_user=chxa
      - --clickhouse_password_file=/dev/shm/password
    healthcheck: {test: [CMD, chxad-health], interval: 10s, start_period: 60s} # podman's own image format drops the image's
    volumes:
      - clickhouse:/var/lib/clickhouse
      - store:/var/lib/chxa

volumes:
  clickhouse:
  store:
