//! Small routines that several layers need, each written once. It has no dependency, clock or I/O, and knows no protocol.
//!
//! | module | what it holds |
//! |---|---|
//! | [`human`] | sizes for people |

pub mod human;
