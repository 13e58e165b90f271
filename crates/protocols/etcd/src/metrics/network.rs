//! Metrics of the traffic with peers and clients.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use frontend::view::metrics::{Buckets, MetricsPage};
use node::{Histogram, MemberStatus, NodeId, PeerTraffic, SnapshotTransfers, Status};

use super::Metrics;
use super::calls::Method;
use crate::wire::identity::member_id;

/// Bytes from clients and to them.
pub(super) fn clients(page: &mut MetricsPage, metrics: &Metrics) {
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let received = count(&metrics.traffic.received_bytes);
    page.counter("etcd_network_client_grpc_received_bytes_total", "Bytes received from clients", received);
    page.counter(
        "etcd_network_client_grpc_sent_bytes_total",
        "Bytes sent to clients",
        count(&metrics.traffic.sent_bytes),
    );
}

/// The peers, and how the connections to them do. Members go by the numbers under which clients know them.
pub(super) fn connections(
    page: &mut MetricsPage,
    metrics: &Metrics,
    status: &Status,
    traffic: &BTreeMap<NodeId, PeerTraffic>,
) {
    let others = || status.members.iter().filter(|member| member.id != status.id);
    let number = |id| member_id(&status.ensemble, id);
    let ends = |member: &MemberStatus| format!("Local=\"{:x}\",Remote=\"{:x}\"", number(status.id), number(member.id));

    let name = "etcd_network_active_peers";
    page.head(name, "gauge", "1 while a connection to the peer stands");
    others().for_each(|member| page.line(name, &ends(member), u8::from(member.connected)));

    let name = "etcd_network_known_peers";
    page.head(name, "gauge", "1 for each member, this one included");
    status.members.iter().for_each(|member| page.line(name, &ends(member), 1));

    let ended = |member: &MemberStatus| traffic.get(&member.id).map_or(0, |one| one.disconnected);
    let name = "etcd_network_disconnected_peers_total";
    page.head(name, "counter", "Lost connections to the peer");
    others().for_each(|member| page.line(name, &ends(member), ended(member)));

    let name = "etcd_network_peer_sent_failures_total";
    page.head(name, "counter", "Seconds without a connection to the peer");
    for member in others() {
        page.line(name, &format!("To=\"{:x}\"", number(member.id)), metrics.sampler.unreachable_seconds(member.id));
    }

    let name = "etcd_network_peer_received_failures_total";
    page.head(name, "counter", "Lost connections from the peer");
    others().for_each(|member| page.line(name, &format!("From=\"{:x}\"", number(member.id)), ended(member)));

    let name = "etcd_network_peer_round_trip_time_seconds";
    page.head(name, "histogram", "Round trip time to the peer, in seconds");
    for member in others() {
        page.labelled_histogram(name, &format!("To=\"{:x}\",", number(member.id)), ROUND_TRIP, &member.round_trips);
    }
}

const ROUND_TRIP: Buckets = Buckets::Doubled(0.0001, 16);
const SNAPSHOT: Buckets = Buckets::Doubled(0.1, 10);

/// A number of what passes between this member and a peer: its name, its kind, the label of the peer, what it says.
type Number = (&'static str, &'static str, &'static str, &'static str, fn(&PeerTraffic) -> u64);

const NUMBERS: [Number; 8] = [
    ("peer_sent_bytes_total", "counter", "To", "Bytes sent to the peer", |one| one.sent),
    ("peer_received_bytes_total", "counter", "From", "Bytes received from the peer", |one| one.received),
    ("snapshot_send_inflights_total", "gauge", "To", "Snapshots being sent to the peer", |one| {
        one.snapshots_sent.under_way
    }),
    ("snapshot_send_success", "counter", "To", "Snapshots sent to the peer", |one| one.snapshots_sent.succeeded),
    ("snapshot_send_failures", "counter", "To", "Snapshots that failed to reach the peer", |one| {
        one.snapshots_sent.failed
    }),
    ("snapshot_receive_inflights_total", "gauge", "From", "Snapshots being received from the peer", |one| {
        one.snapshots_received.under_way
    }),
    ("snapshot_receive_success", "counter", "From", "Snapshots received from the peer", |one| {
        one.snapshots_received.succeeded
    }),
    ("snapshot_receive_failures", "counter", "From", "Snapshots from the peer that failed", |one| {
        one.snapshots_received.failed
    }),
];

/// How long snapshots took: its name, the label of the peer, what it says, and which snapshots.
type Durations = (&'static str, &'static str, &'static str, fn(&PeerTraffic) -> &SnapshotTransfers);

const DURATIONS: [Durations; 2] = [
    ("snapshot_send_total_duration_seconds", "To", "Duration of sending a snapshot, in seconds", |one| {
        &one.snapshots_sent
    }),
    ("snapshot_receive_total_duration_seconds", "From", "Duration of receiving a snapshot, in seconds", |one| {
        &one.snapshots_received
    }),
];

/// Bytes and snapshots between members, by the number under which clients know the peer.
pub(super) fn traffic(page: &mut MetricsPage, ensemble: &str, traffic: &BTreeMap<NodeId, PeerTraffic>) {
    for (name, kind, label, help, of) in NUMBERS {
        let name = format!("etcd_network_{name}");
        page.head(&name, kind, help);
        for (peer, one) in traffic {
            page.line(&name, &format!("{label}=\"{:x}\"", member_id(ensemble, *peer)), of(one));
        }
    }
    for (name, label, help, of) in DURATIONS {
        let name = format!("etcd_network_{name}");
        page.head(&name, "histogram", help);
        for (peer, one) in traffic {
            let durations: &Histogram = &of(one).durations;
            page.labelled_histogram(
                &name,
                &format!("{label}=\"{:x}\",", member_id(ensemble, *peer)),
                SNAPSHOT,
                durations,
            );
        }
    }
}

/// As go-grpc-prometheus names them.
pub(super) fn calls(page: &mut MetricsPage, metrics: &Metrics) {
    let methods = metrics.calls.methods();
    let labels = |path: &str, kind: &str| {
        let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
        format!("grpc_method=\"{method}\",grpc_service=\"{service}\",grpc_type=\"{kind}\"")
    };

    let name = "etcd_server_client_requests_total";
    page.head(name, "counter", "Calls by the client's API version");
    for (version, totals) in metrics.calls.versions() {
        for (kind, count) in ["unary", "stream"].into_iter().zip(totals) {
            page.line(name, &format!("type=\"{kind}\",client_api_version=\"{version}\""), count);
        }
    }

    for (name, help, count) in MESSAGES {
        page.head(name, "counter", help);
        for (path, method) in methods {
            page.line(name, &labels(path, method.kind), count(method).load(Ordering::Relaxed));
        }
    }

    page.head("grpc_server_handled_total", "counter", "Finished calls, by method and code");
    for (path, method) in methods {
        let labels = labels(path, method.kind);
        for (code, count) in method.answered() {
            page.line("grpc_server_handled_total", &format!("grpc_code=\"{code}\",{labels}"), count);
        }
    }

    let name = "grpc_server_handling_seconds";
    page.head(name, "histogram", "Duration of calls, by method, in seconds");
    for (path, method) in methods {
        let took = method.took.read();
        if took.count() > 0 {
            page.labelled_histogram(name, &format!("{},", labels(path, method.kind)), Buckets::Usual, &took);
        }
    }
}

/// A count of each method: its name, what it says, and which it is.
type Messages = (&'static str, &'static str, fn(&Method) -> &AtomicU64);

const MESSAGES: [Messages; 3] = [
    ("grpc_server_started_total", "Started calls, by method", |method| &method.started),
    ("grpc_server_msg_received_total", "Messages received from clients, by method", |method| &method.received),
    ("grpc_server_msg_sent_total", "Messages sent to clients, by method", |method| &method.sent),
];

/// Streams that broke off other than by their client's wish.
pub(super) fn broken_streams(page: &mut MetricsPage, metrics: &Metrics) {
    let name = "etcd_network_server_stream_failures_total";
    page.head(name, "counter", "Streams that failed while a request was read, by type");
    for (api, count) in
        [("watch", &metrics.watch_stream_failures), ("lease-keepalive", &metrics.keep_alive_stream_failures)]
    {
        page.line(name, &format!("Type=\"receive\",API=\"{api}\""), count.load(Ordering::Relaxed));
    }
}
