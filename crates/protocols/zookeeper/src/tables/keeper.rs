//! Feature flags of ClickHouse Keeper, which its clients read as nodes.
//!
//! These nodes are answers, not rows: no list of children shows them, so clients of ZooKeeper see nothing new, and a
//! node that somebody created under the same path is shown in their place. `/keeper` itself is not among them: an
//! application may live there, and creates it when it is told that it is not there.

use std::borrow::Cow;

/// The newest of the old levels of features: lists by kind of node, multiRead, checks that a node is not there.
pub(crate) const API_VERSION: &str = "3";

/// Keeper's features by the names that it gives them, and whether they are here: lists by kind of node, multiRead, checks
/// that a node is not there, creations if there is none, removal of subtrees, watches left by a multiRead, checks of all
/// of a node's numbers, persistent watches, creations that tell a node's numbers, removals of what need not be there,
/// lists with numbers and data of the children, lists of subtrees, nodes with a TTL, containers, the announced size of requests.
pub(crate) const FEATURES: [(&str, bool); 15] = [
    ("filtered_list", true),
    ("multi_read", true),
    ("check_not_exists", true),
    ("create_if_not_exists", true),
    ("remove_recursive", true),
    ("multi_watches", true),
    ("check_stat", true),
    ("persistent_watches", false),
    ("create_with_stats", true),
    ("try_remove", true),
    ("list_with_stat_and_data", true),
    ("get_children_recursive", true),
    ("create_ttl", false),
    ("create_container", false),
    ("max_request_size", true),
];

/// One bit for each feature, the first one in the highest bit of the first byte.
const FEATURE_FLAGS: &[u8] = &{
    let mut flags = [0_u8; FEATURES.len().div_ceil(8)];
    let mut number = 0;
    while number < FEATURES.len() {
        if FEATURES[number].1 {
            flags[number / 8] |= 0x80 >> (number % 8);
        }
        number += 1;
    }
    flags
};

/// The data of a node that Keeper has from the beginning. `request_bytes` is the largest request of its clients.
pub(crate) fn announcement(path: &str, request_bytes: usize) -> Option<Cow<'static, [u8]>> {
    match path {
        "/keeper/api_version" => Some(API_VERSION.as_bytes().into()),
        "/keeper/feature_flags" => Some(FEATURE_FLAGS.into()),
        // ClickHouse fails a larger request by itself, and so keeps its session.
        "/keeper/max_request_size" => Some(request_bytes.to_string().into_bytes().into()),
        _ => None,
    }
}

/// Whether somebody who asks for this node is a client of Keeper: nobody else knows it.
pub(crate) fn is_asked_by_its_clients(path: &str) -> bool {
    announcement(path, 0).is_some()
}
