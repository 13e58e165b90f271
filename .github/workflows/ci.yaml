# The checks of every change. The steps stand in `.ci/run`, so a developer's machine runs the same.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Advisories appear without a change of ours.
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The tests unpack packages of Debian 12, and make network namespaces as root. An init process collects the killed servers.
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The test of upgrades builds an older commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/installers
      - run: .ci/run

  macos:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup target add aarch64-apple-darwin
      - run: cargo xtask portable

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: cargo install --locked cargo-deny@0.19.0
      - run: cargo deny check
