//! The answers to ranges, without the choices that a server has: the order of ties, and the pieces of a stream.

use conclave_e2e::etcd::case::Range;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::kv_client::KvClient;
use conclave_e2e::etcd::wire::mvccpb::KeyValue;
use tonic::transport::Channel;
use tonic::{Request, Status};

/// The answer to a range has that of `Range` before this mark, and that of `RangeStream` behind it.
pub(super) const STREAMED: &str = " | streamed: ";

/// Keys that are equal in what is sorted by come in any order, since the real server's sorting is not stable: here they
/// come in the order of their keys, and where a limit cuts through them they are only counted (`None`).
pub(super) fn ties_alike(range: &Range, more: bool, kvs: Vec<KeyValue>) -> Vec<Option<KeyValue>> {
    let same = |one: &KeyValue, other: &KeyValue| match range.sort_target {
        1 => one.version == other.version,
        2 => one.create_revision == other.create_revision,
        3 => one.mod_revision == other.mod_revision,
        // Without values nobody can tell what was equal.
        4 => range.keys_only || one.value == other.value,
        _ => false,
    };
    let mut groups: Vec<Vec<KeyValue>> = Vec::new();
    for kv in kvs {
        match groups.last_mut().filter(|group| group.last().is_some_and(|last| same(last, &kv))) {
            Some(group) => group.push(kv),
            None => groups.push(vec![kv]),
        }
    }
    let last = groups.len().saturating_sub(1);
    let mut alike = Vec::new();
    for (number, mut group) in groups.into_iter().enumerate() {
        group.sort_by(|one, other| one.key.cmp(&other.key));
        let cut = number == last && more && range.sort_target != 0;
        alike.extend(group.into_iter().map(|kv| (!cut).then_some(kv)));
    }
    alike
}

/// The pieces of a `RangeStream` as one response. Each server cuts them in its own way, and only the last one has the header and the count.
pub(super) async fn joined_stream(
    mut client: KvClient<Channel>,
    request: Request<pb::RangeRequest>,
) -> Result<pb::RangeResponse, Status> {
    let mut pieces = client.range_stream(request).await?.into_inner();
    let mut joined = pb::RangeResponse::default();
    while let Some(piece) = pieces.message().await? {
        let mut piece = piece.range_response.unwrap_or_default();
        joined.kvs.append(&mut piece.kvs);
        joined = pb::RangeResponse { kvs: joined.kvs, ..piece };
    }
    Ok(joined)
}

/// Conclave refuses to stream a range with a sort target but no order. The real server sends it, and can repeat and miss keys.
pub(super) fn without_refused_stream<'a>(range: &Range, ours: &str, answer: &'a str) -> &'a str {
    let is_refused = ours.ends_with("Unimplemented: RangeStream does not support custom sort orders");
    match answer.split_once(STREAMED) {
        Some((whole, _)) if is_refused && range.sort_order == 0 && range.sort_target != 0 => whole,
        _ => answer,
    }
}
