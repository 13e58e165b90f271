#!/bin/sh
# The PROTOC of .cargo/config.toml. A build script cannot wait for a program of our workspace, so this script builds it.
# The calling Cargo has locked its own target folder, and its flags may be those of another architecture.
set -eu
root=$(dirname "$0")/../../..
unset CARGO_BUILD_TARGET CARGO_ENCODED_RUSTFLAGS RUSTC_WRAPPER RUSTC_WORKSPACE_WRAPPER
export CARGO_TARGET_DIR="$root/target/protoc" CARGO_BUILD_BUILD_DIR="$root/target/protoc"
exec "${CARGO:-cargo}" run --quiet --locked --manifest-path "$root/Cargo.toml" --package conclave-protobuf -- "$@"
