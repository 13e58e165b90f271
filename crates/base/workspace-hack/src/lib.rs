//! No code: the manifest of this crate gives each dependency of the server the same features in all builds.
//!
//! Cargo unites the features of the packages that a command selects. Without this crate, `cargo run`, `cargo xtask test` and
//! `cargo test -p CRATE` would each compile tokio with other features, and then all crates above it. A test of `xtask` compares the
//! builds, and names each feature that is missing here.
