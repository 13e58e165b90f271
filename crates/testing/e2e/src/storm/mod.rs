//! Thousands of clients, a killed leader, a burst of writes: does anybody lose what it holds?

pub mod etcd;
