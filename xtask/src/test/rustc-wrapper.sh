#!/bin/sh
# Cargo's RUSTC_WRAPPER in `cargo xtask test`. Unlike RUSTC_WORKSPACE_WRAPPER, it is no part of Cargo's fingerprints. So this command
# shares its files with `cargo run` and `cargo test`.

# Clippy compiles our test programs. A library's unit tests contain all its code, so the library needs no second pass.
linter=${CARGO_PRIMARY_PACKAGE:+clippy-driver}
case " $* " in
*" --crate-type lib "*) linter= ;;
esac

exec ${linter:+"$linter"} "$@"
