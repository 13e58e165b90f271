//! The controller quorum of Kafka 4.x brokers: registration, heartbeats, topics, partitions, in-sync replicas and settings, as the
//! metadata log that brokers read.
//!
//! | module | what it holds |
//! |---|---|
//! | [`front_end`], [`settings`], [`cluster`] | the description of the protocol for the program |
//! | [`command`] | requests to the leader |
//! | [`tables`], [`records`] | rows and metadata records |
//! | [`prepare`] | the decisions, as functions of state and request |
//! | [`snapshot`] | the tables as a snapshot of the metadata log |
//! | [`moving`], [`translate`] | clusters from and to Kafka's own controllers, and their configuration |
//! | [`wire`], [`serve`] | frames and connections of brokers |
//! | [`access`], [`sasl`], [`principal`] | users, the proofs of their passwords, and the users of certificates |
//! | [`sample`] | sample requests, for the tests that every protocol gets |
//! | [`pattern`] | regular expressions as Java reads them |
//! | [`pages`], [`explain`] | pages on the admin address |

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test that unwraps nothing has failed"))]

mod access;
mod cluster;
mod command;
mod explain;
mod front_end;
mod moving;
#[cfg(any(test, feature = "oracle"))]
pub mod oracle;
mod pages;
mod pattern;
mod prepare;
mod principal;
mod records;
mod sample;
mod sasl;
mod serve;
mod settings;
mod snapshot;
mod tables;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod translate;
mod wire;

pub use front_end::{FRONT_END, KafkaFrontEnd};
