# SPDX-License-Identifier: Apache-2.0
name: CI
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
permissions:
  contents: read

jobs:
  test:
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
      - run: git config --system --add safe.directory "$PWD" && .ci/run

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
      - run: deploy/release build-release
      - uses: actions/upload-artifact@v4
        with:
          name: chxa-${{ github.ref_name }}
          path: build-release
