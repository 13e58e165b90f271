//! The protocols in the lab. The name of each service starts with the name of its protocol.

mod etcd;
mod kafka;
mod redis;
mod sentinel;
mod store;
mod zookeeper;

use super::system::System;

pub(super) const ALL: &[&System] =
    &[&etcd::SYSTEM, &zookeeper::SYSTEM, &kafka::SYSTEM, &redis::SYSTEM, &sentinel::SYSTEM];
