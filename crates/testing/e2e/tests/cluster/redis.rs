//! The lock port on real members. `cargo xtask clients` has the lock libraries.

mod compared;
mod holders;
mod pipelined;
