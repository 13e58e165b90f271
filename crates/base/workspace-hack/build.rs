//! Nothing to do: Cargo reads `[build-dependencies]` only if a package has a build script.

fn main() {}
