//! The diary: a member's record of elections and faults, with the measurements that explain them.

mod gauges;
mod sampling;
pub(in crate::member) mod text;
pub(in crate::member) mod writer;
