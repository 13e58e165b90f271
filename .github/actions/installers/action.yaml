name: Installers
description: Adds the programs with which `cargo xtask` installs real servers and clients, in the container rust:1.95-bookworm.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        cache: false
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update
        apt-get install --yes --no-install-recommends default-jdk-headless maven python3-venv systemd
        rustup component add clippy rustfmt
