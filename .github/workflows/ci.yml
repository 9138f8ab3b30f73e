# SPDX-License-Identifier: Apache-2.0
name: CI
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      options: --init --privileged --shm-size 8g # the tests of power cuts mount an image
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # some tests build earlier releases
          persist-credentials: false
      - uses: actions/setup-node@v4
        with: { node-version: 26 }
      - uses: ./.github/actions/java
      - uses: astral-sh/setup-uv@v7
      - run: uv python install 3.14 3.15 && uv python dir --bin >> "$GITHUB_PATH"
      - run: git config --system --add safe.directory "$PWD" && .ci/run

  # ClickHouse's own packages, with its Keeper: each week, for each tag, and on request.
  clickhouse:
    name: ClickHouse, ${{ matrix.name }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: previous LTS, channel: lts, place: 2 }
          - { name: current LTS, channel: lts, place: 1 }
          - { name: newest, channel: stable, place: 1 }
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      options: --init --privileged --shm-size 8g
    defaults:
      run:
        shell: bash # with pipefail
    env:
      CHXA_CLICKHOUSE: /usr/bin/clickhouse
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git gnupg
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with: { node-version: 26 }
      - uses: ./.github/actions/java
      - uses: astral-sh/setup-uv@v7
      - run: uv python install 3.15 && uv python dir --bin >> "$GITHUB_PATH"
      - run: git config --system --add safe.directory "$PWD"
      - name: Install the binary, without its service
        id: install
        env:
          CHANNEL: ${{ matrix.channel }}
          PLACE: ${{ matrix.place }}
        run: |
          site=https://packages.clickhouse.com key=/usr/share/keyrings/clickhouse.gpg
          curl -fsSL "$site/rpm/lts/repodata/repomd.xml.key" | gpg --dearmor -o "$key"
          echo "deb [signed-by=$key] $site/deb $CHANNEL main" > /etc/apt/sources.list.d/clickhouse.list
          apt-get update
          # The last patch of each release, from the newest release down.
          version=$(apt-cache madison clickhouse-common-static | awk '{ print $3 }' | sort -rV |
            awk -F. '!seen[$1, $2]++' | sed -n "${PLACE}p")
          apt-get install -y --no-install-recommends "clickhouse-common-static=${version:?}"
          clickhouse server --version
      - run: tests/run
      - if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        run: tests/run versions tests/e2e/copies tests/e2e/docs/test_install.py

  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    steps:
      - uses: actions/checkout@v4
      - name: The tag names this version
        run: test "$GITHUB_REF_NAME" = "v$(deploy/version)"
      - uses: ./.github/actions/java
      - run: deploy/release build-release
      - uses: actions/upload-artifact@v4
        with:
          name: chxa-${{ github.ref_name }}
          path: build-release
