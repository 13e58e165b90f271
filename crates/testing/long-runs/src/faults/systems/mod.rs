//! The protocols in the lab. The name of each service starts with the name of its protocol.

mod etcd;
mod eureka;
mod fleet;
mod kafka;
mod nacos;
mod redis;
mod rocketmq;
mod sentinel;
mod store;
mod zookeeper;

use super::system::System;

pub(super) const ALL: &[&System] = &[
    &etcd::SYSTEM,
    &zookeeper::SYSTEM,
    &kafka::SYSTEM,
    &rocketmq::SYSTEM,
    &nacos::SYSTEM,
    &eureka::SYSTEM,
    &redis::SYSTEM,
    &sentinel::SYSTEM,
];
