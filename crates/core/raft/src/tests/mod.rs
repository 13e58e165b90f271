//! Tests of whole ensembles: golden scripts, random faults, fuzzed messages, failover times and removed voters.

mod failover;
mod garbage;
mod removal;
mod scripts;
mod walker;
