//! Storms: many clients work while members are killed, and no client may lose its data.

pub(crate) mod etcd;
pub(crate) mod kafka;
pub(crate) mod zookeeper;
