# Runs .ci/run and the tests on macOS for each push, and the whole long tier and cargo-deny every night. See docs/develop/testing.md.
name: ci

on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    # A pull request from a branch of this repository is already tested by its push.
    if: github.event_name == 'push' || github.event.pull_request.head.repo.fork
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests install Debian packages, and create network namespaces and mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    env:
      QUORATE_CI_CACHE: /var/cache/quorate-ci
    steps:
      - uses: actions/checkout@v7
        with:
          # The compatibility tests take old clients from the history, and its length selects a part of the long tier.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: actions/cache@v6
        with:
          path: /var/cache/quorate-ci
          key: dependencies-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}
          restore-keys: dependencies-
      - run: .ci/run

  macos:
    if: github.event_name == 'push' || github.event.pull_request.head.repo.fork
    # Apple silicon, with the system's own make and bash.
    runs-on: macos-15
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      # It applies the limits of .config/nextest.toml, without which the tests compete for the disk.
      - run: brew install cargo-nextest
      - run: make demo DEMO=--exit
      - run: make test

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        # Each job builds the tests once, and then runs every eighth part.
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: make check-long PART="$(.ci/long list | split --number "r/$SHARD" | xargs)"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}

  deny:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: cargo install --locked cargo-deny
      - run: cargo deny --locked --workspace check

  minimum-rust:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The oldest version that the README promises.
    container:
      image: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: cargo check --locked --workspace --all-targets
