# Builds and tries the files of a release. It publishes nothing: CONTRIBUTING.md has the other steps.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  amd64:
    # Link-time optimisation needs a runner with 24 GiB of memory. Name its label here, and for arm64.
    runs-on: ubuntu-24.04
    # The gate refuses unless the committed record has a pass of each full form under this minor version.
    # It trains the program, unless the long runs have cached a training of this version.
    timeout-minutes: 300
    container:
      # The trials install the packages in namespaces of their own.
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The gate builds the previous release, and counts the commits since each long run.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/installers
      - uses: actions/cache/restore@v4
        with:
          path: |
            target/faults/*/original/*.json
            target/tools/commits
            target/tools/training
          key: long-runs-
      - run: apt-get install --yes --no-install-recommends build-essential debhelper docker-compose docker.io help2man podman skopeo systemd umoci
      - run: cargo xtask release
      - run: cargo xtask manual
      - uses: actions/upload-artifact@v4
        with:
          name: release-amd64
          path: target/package/release
          if-no-files-found: error
      - uses: actions/upload-artifact@v4
        with:
          name: manual
          path: target/manual
          if-no-files-found: error

  arm64:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The files have the date of the program's last commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/installers
      - run: >-
          apt-get install --yes --no-install-recommends build-essential debhelper help2man skopeo systemd umoci
          gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: cargo xtask package release --arch arm64
      - run: cargo xtask package try
      - uses: actions/upload-artifact@v4
        with:
          name: release-arm64
          path: target/package/release
          if-no-files-found: error
