//! Records of decisions about brokers, for `conclave why`. Each is made once, also if its decision takes several steps. No decision
//! reads them.

use std::time::Duration;

use node::Context;
use state::Transaction;

use crate::explain::{FENCED, broker_subject};
use crate::tables::DECISIONS;

/// The reason for fencing a broker.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum FenceCause {
    /// The failure detector found it dead.
    PortsRefused(String),
    /// Its session of this length ran out.
    SessionExpired(Duration),
    /// Its heartbeat asks for it.
    Requested,
    /// Its controlled shutdown is complete.
    Shutdown,
}

/// The history of a broker that registers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Start {
    First,
    AfterCleanShutdown,
    AfterCrash,
}

/// A change of a broker.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum BrokerChange {
    Registered(Start),
    /// Its heartbeat has this offset of the metadata log.
    Unfenced(i64),
    /// The fencing begins. Its record in the metadata log comes last, and another command may write it.
    Fenced(FenceCause),
    ControlledShutdown,
    /// This number of its log directories failed.
    LostDirectories(usize),
    Unregistered,
}

/// A change of a broker in one of its epochs.
pub(super) struct BrokerEvent {
    pub(super) broker: i32,
    pub(super) epoch: i64,
    pub(super) change: BrokerChange,
    /// The principal and host of the request, if there is one.
    pub(super) origin: Option<(String, String)>,
}

impl BrokerEvent {
    pub(super) fn record(self, context: &Context, transaction: &mut Transaction<'_>) {
        let (action, cause, is_routine) = describe(&self.change);
        let measured = match self.change {
            BrokerChange::Fenced(FenceCause::PortsRefused(evidence)) => Some(evidence),
            BrokerChange::Fenced(FenceCause::SessionExpired(timeout)) => {
                Some(format!("no heartbeat for {} ms (kafka.session_timeout)", timeout.as_millis()))
            }
            BrokerChange::Unfenced(offset) => Some(format!("metadata offset {offset}")),
            BrokerChange::LostDirectories(count) => Some(format!("newly offline directories: {count}")),
            _ => None,
        };
        let origin = self.origin.map(|(principal, host)| format!("request from {host} as {principal}"));
        let facts = [measured, Some(format!("broker epoch {}", self.epoch)), origin];
        let evidence = &facts.into_iter().flatten().collect::<Vec<_>>().join("; ");
        let subject = &broker_subject(self.broker);
        DECISIONS.record(context, transaction, frontend::Decision { subject, action, cause, evidence, is_routine });
    }
}

/// The action, the cause, and whether the change is part of normal operation.
fn describe(change: &BrokerChange) -> (&'static str, &'static str, bool) {
    match change {
        BrokerChange::Registered(Start::First) => ("registered", "it started for the first time", true),
        BrokerChange::Registered(Start::AfterCleanShutdown) => {
            ("registered", "it started after a clean shutdown", true)
        }
        BrokerChange::Registered(Start::AfterCrash) => {
            ("registered", "it started without proof of a clean shutdown, so it may lack records", false)
        }
        BrokerChange::Unfenced(_) => ("unfenced", "it caught up with the metadata log", true),
        BrokerChange::Fenced(FenceCause::PortsRefused(_)) => {
            (FENCED, "its connections closed, and its ports refused new ones", false)
        }
        BrokerChange::Fenced(FenceCause::SessionExpired(_)) => (FENCED, "its session expired", false),
        BrokerChange::Fenced(FenceCause::Requested) => (FENCED, "its heartbeat asked for it", true),
        BrokerChange::Fenced(FenceCause::Shutdown) => (FENCED, "it shut down cleanly", true),
        BrokerChange::ControlledShutdown => ("began a controlled shutdown", "its heartbeat asked for it", true),
        BrokerChange::LostDirectories(_) => {
            ("left the partitions of failed log directories", "its heartbeat reported them offline", false)
        }
        BrokerChange::Unregistered => ("unregistered", "a client asked for it", true),
    }
}
