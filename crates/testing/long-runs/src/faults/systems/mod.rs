//! The protocols in the lab. The name of each service starts with the name of its protocol.

mod etcd;
mod eureka;
mod fleet;
mod kafka;
mod nacos;
mod postgresql;
mod redis;
mod rocketmq;
mod sentinel;
mod store;
mod zookeeper;

pub(super) use self::fleet::LOGINS;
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

/// The protocols, and the applications that use the etcd port. The soak has only the protocols.
pub(super) fn with_applications() -> impl Iterator<Item = &'static System> {
    ALL.iter().copied().chain([&postgresql::SYSTEM])
}

/// The key of a system's port under `[[members]]`.
pub(super) fn port_key(system: &System) -> &'static str {
    if ALL.iter().any(|protocol| protocol.name == system.name) { system.name } else { etcd::SYSTEM.name }
}
