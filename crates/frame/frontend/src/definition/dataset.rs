//! Datasets: the tables that have one name in quotas, loads and reports.
//!
//! Each front end has its own dataset. Several front ends can also use one [`SharedProtocol`], which the program adds once.

use std::sync::Arc;

use node::Protocol;

use crate::FrontEnd;
use crate::migration::live::load::LoadRules;

/// A protocol without a port, whose tables several front ends read and write.
pub struct SharedProtocol {
    /// Its name in `NAME.quota_bytes`, `conclave snapshot load` and metrics. No front end has this name.
    pub name: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// Makes its decisions. It has no settings: a front end sends its own limits with each request.
    pub protocol: fn() -> Arc<dyn Protocol>,
    /// The rules for its rows in `conclave snapshot load`.
    pub load_rules: &'static dyn LoadRules,
}

/// The tables of one front end or of one shared protocol.
pub struct Dataset {
    /// Its name in keys, commands and metrics.
    pub name: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// Its decisions with the default settings, for its number and its tables.
    pub protocol: Arc<dyn Protocol>,
    /// The rules for its rows in `conclave snapshot load`.
    pub load_rules: &'static dyn LoadRules,
}

/// The shared protocols of these front ends, each once.
#[must_use]
pub fn shared_protocols(front_ends: &[&FrontEnd]) -> Vec<&'static SharedProtocol> {
    let mut all: Vec<&'static SharedProtocol> = Vec::new();
    for shared in front_ends.iter().filter_map(|front_end| front_end.shared) {
        if all.iter().all(|known| known.name != shared.name) {
            all.push(shared);
        }
    }
    all
}

/// The datasets of these front ends, and then those of their shared protocols.
#[must_use]
pub fn datasets(front_ends: &[&FrontEnd]) -> Vec<Dataset> {
    let own = front_ends.iter().map(|front_end| Dataset {
        name: front_end.name,
        title: front_end.title,
        protocol: front_end.default_protocol(),
        load_rules: front_end.load_rules,
    });
    let shared = shared_protocols(front_ends).into_iter().map(|shared| Dataset {
        name: shared.name,
        title: shared.title,
        protocol: (shared.protocol)(),
        load_rules: shared.load_rules,
    });
    own.chain(shared).collect()
}
