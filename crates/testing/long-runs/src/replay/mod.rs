//! Replays of recorded requests: the responses of a member are compared with the recorded ones.

pub(crate) mod nacos;
