//! Replays of recorded requests and stories: the behaviour of real processes is compared with the recorded one.

pub(crate) mod nacos;
pub(crate) mod sentinel;
