//! End-to-end tests with real processes and real clients. One program, so that its parts share what they are linked with.
//! Each test has an ensemble of its own.

#![expect(clippy::unwrap_used, reason = "a test states what must hold; when it does not, a panic is the report")]

mod activity;
mod admin;
mod backups;
mod bad_input;
mod browser;
mod console;
mod console_overview;
mod dev;
mod disks;
mod etcd;
mod etcd_clients;
mod etcd_data;
mod etcd_logins;
mod etcd_metrics;
mod eureka;
mod everyday;
mod failover;
mod flags;
mod full_disk;
mod kafka;
mod kafka_balance;
mod kerberos;
mod large_values;
mod live_import;
mod loading;
mod machines;
mod manual;
mod membership;
mod nacos;
mod nacos_bridge;
mod nacos_operations;
mod other_clients;
mod packaging;
mod pasted;
mod placement;
mod placement_commands;
mod promises;
mod quotas;
mod recipes;
mod recovery;
mod redis;
mod restarts;
mod rocketmq;
mod secure_cluster;
mod sentinel;
mod status;
mod storage;
mod storm;
mod translated;
mod why;
mod zookeeper;
mod zookeeper_data;
