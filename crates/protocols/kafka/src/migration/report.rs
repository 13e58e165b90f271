//! The report of an import: its content, and the keys that the operator has to set. Changes nothing.

use std::collections::BTreeSet;

use super::{METADATA_FOLDER, listed};
use crate::settings::Settings;
use crate::tables::{Quorum, Tables};
use crate::translate::is_for_controllers;

/// The resource type of the settings of brokers and controllers.
const NODE: i8 = 4;

/// Lines for people. `voters` are the IDs of the old controllers.
pub(super) fn report(tables: Tables<'_>, quorum: &Quorum, voters: &BTreeSet<i32>) -> Vec<String> {
    let topics = tables.topics();
    let partitions: usize = topics.iter().map(|(_, id)| tables.partition_count(*id)).sum();
    let mut lines = vec![
        format!(
            "Cluster {} up to offset {}, epoch {}: {} brokers, {} topics with {partitions} partitions, {} settings, {} ACLs, \
             {} quotas, {} SCRAM credentials",
            quorum.cluster_id,
            quorum.end_offset,
            quorum.epoch,
            tables.brokers().len(),
            topics.len(),
            tables.all_settings().len(),
            tables.access_entries().len(),
            tables.quotas().len(),
            tables.scram_credentials().len(),
        ),
        format!(
            "Set kafka.cluster_id = \"{}\", and give the members the addresses of the controllers: then the brokers go on \
             without a restart",
            quorum.cluster_id
        ),
        "The controllers' server.properties are no part of the metadata. Translate them with `conclave config from-kafka`"
            .to_owned(),
    ];

    lines.extend(keys(tables));
    lines.extend(nodes(tables, voters));
    lines.extend(dynamic_settings(tables, voters));
    lines
}

/// The keys without which a guard in the metadata does not hold.
fn keys(tables: Tables<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    if !tables.access_entries().is_empty() {
        lines.push(
            "WARNING: the ACLs apply only with kafka.authorization = true. Set it on all members, with kafka.super_users and \
             kafka.allow_without_acl as the controllers had them"
                .to_owned(),
        );
    } else if !tables.scram_credentials().is_empty() {
        lines.push(
            "Without kafka.authorization = true, each client of a broker can set the password of any SCRAM user"
                .to_owned(),
        );
    }
    if tables.setting(NODE, "", "min.insync.replicas").is_none() {
        lines.push(
            "The metadata has no min.insync.replicas for the whole cluster. Set kafka.min_in_sync_replicas to the value in the \
             brokers' files"
                .to_owned(),
        );
    }
    lines
}

/// Brokers that were controllers too, and brokers whose IDs the members would take.
fn nodes(tables: Tables<'_>, voters: &BTreeSet<i32>) -> Vec<String> {
    let brokers: BTreeSet<i32> = tables.brokers().iter().map(|broker| broker.broker_id).collect();
    let mut lines = Vec::new();
    if !brokers.is_disjoint(voters) {
        lines.push(format!(
            "WARNING: these nodes are broker and controller: {}. Before each starts again, set process.roles=broker and move its \
             folder {METADATA_FOLDER} out of the log directory. Otherwise it elects itself and never registers",
            listed(brokers.intersection(voters))
        ));
    }
    let first = i64::from(Settings::default().first_controller_id);
    let members = first + 1..=first + i64::try_from(voters.len().max(3)).expect("there are few voters");
    let taken: Vec<_> = brokers.iter().filter(|id| members.contains(&i64::from(**id))).collect();
    if !taken.is_empty() {
        lines.push(format!(
            "WARNING: brokers have the IDs that members get by default: {}. Set kafka.first_controller_id above all brokers' IDs",
            listed(taken)
        ));
    }
    lines
}

/// Settings in the metadata that Kafka's controllers applied to themselves. Values are left out: some are passwords.
fn dynamic_settings(tables: Tables<'_>, voters: &BTreeSet<i32>) -> Vec<String> {
    let mut lines = Vec::new();
    for node in [String::new()].into_iter().chain(voters.iter().map(i32::to_string)) {
        let mut names: Vec<String> = tables.settings(NODE, &node).into_iter().map(|(name, _)| name).collect();
        // Members read these two for the whole cluster, but they have other IDs than the controllers had.
        let is_read = |name: &str| ["min.insync.replicas", "unclean.leader.election.enable"].contains(&name);
        names.retain(|name| is_for_controllers(name) && !(node.is_empty() && is_read(name)));
        if !names.is_empty() {
            let owner = if node.is_empty() { "all nodes".to_owned() } else { format!("node {node}") };
            lines.push(format!(
                "WARNING: members do not apply these dynamic settings of {owner} to themselves: {}. Add them to the file that \
                 `conclave config from-kafka` translates",
                listed(names)
            ));
        }
    }
    if tables.quotas().iter().any(|quota| quota.key == "connection_creation_rate") {
        lines.push(
            "WARNING: the quota connection_creation_rate limits connections to brokers, but not to members".to_owned(),
        );
    }
    lines
}
