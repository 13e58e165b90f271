# Builds and tries the files of a release. It publishes nothing: CONTRIBUTING.md has the other steps.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  package:
    # The two link steps run at once, and need a runner with 24 GiB of memory. Name its label here.
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      # The trials install the packages in namespaces of their own.
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: >-
          apt-get update && apt-get install --yes --no-install-recommends build-essential debhelper default-jre-headless
          gcc-aarch64-linux-gnu help2man libc6-dev-arm64-cross npm qemu-user skopeo systemd umoci
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: cargo xtask package release
      - run: cargo xtask package try
      - run: cargo xtask manual
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/package/release
          if-no-files-found: error
      - uses: actions/upload-artifact@v4
        with:
          name: manual
          path: target/manual
          if-no-files-found: error
