//! Small routines that several layers need, each written once. It has no dependency, clock or I/O, and knows no protocol.
//!
//! | module | what it holds |
//! |---|---|
//! | [`address`] | `host:port`, and the addresses in Linux's table of sockets |
//! | [`duration`] | durations as people and programs in Go write them |
//! | [`human`] | sizes and tables for people, and escapes for terminals |
//! | [`pattern`] | patterns with stars |
//! | [`random`] | seeded random numbers |

pub mod address;
pub mod duration;
pub mod human;
pub mod pattern;
pub mod random;
