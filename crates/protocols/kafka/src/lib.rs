//! The KRaft controller quorum (KIP-500, KIP-631) of Kafka 4.x brokers: registration, heartbeats, topics, partitions, in-sync
//! replicas and settings, as the metadata log that brokers read.
//!
//! | module | content |
//! |---|---|
//! | [`front_end`], [`settings`], [`ids`] | the description of the protocol for the program |
//! | [`command`] | requests to the leader |
//! | [`tables`], [`records`] | rows, metadata records and snapshots |
//! | [`releases`] | the features of each release of Kafka |
//! | [`prepare`], [`error`] | the decisions, as functions of state and request, and their errors |
//! | [`migration`], [`translate`] | clusters from and to Kafka's own controllers, and their configuration |
//! | [`balance`] | plans that move replicas between brokers, and `conclave kafka` |
//! | [`wire`], [`serve`] | frames and connections of brokers |
//! | [`health`] | brokers that send heartbeats and do no work |
//! | [`auth`] | users, SASL, and the principals of certificates |
//! | [`sample`] | sample requests, for the tests that every protocol gets |
//! | [`java_regex`] | regular expressions as Java reads them |
//! | [`view`], [`metrics`], [`explain`], [`pages`] | data for the admin address, `conclave status` and `conclave why` |
//! | [`browser`], [`labels`] | brokers, topics and partitions in the console |

mod auth;
mod balance;
mod browser;
mod command;
mod error;
mod explain;
mod front_end;
mod health;
mod ids;
mod java_regex;
mod labels;
mod metrics;
mod migration;
mod pages;
mod prepare;
mod records;
mod releases;
mod sample;
mod serve;
mod settings;
mod tables;
pub mod testing;
mod translate;
mod view;
mod wire;

pub use front_end::FRONT_END;
