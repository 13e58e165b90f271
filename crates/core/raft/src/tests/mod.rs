//! Tests of whole ensembles: golden scripts, and a walker that picks at random.

mod failover;
mod garbage;
mod removal;
mod scripts;
mod walker;
