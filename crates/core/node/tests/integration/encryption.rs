//! Tests of TLS between real members: which peers are accepted, and how a running ensemble enables TLS.

use std::sync::Arc;

use bytes::Bytes;
use conclave_node::{Encryption, Handle, Limits, Status};
use test_kit::notes::{NOTES, protocols, small_limits};
use test_kit::{Authority, Cluster, Member, eventually, wait_for_status};
use tls::{ClientCertificates, MutualTls, Settings};

/// The TLS options of a member with a certificate for this host.
fn encryption(authority: &Authority, name: &str, host: &str, optional: bool) -> Option<Encryption> {
    let [certificate, key] = authority.sign(name, host, None).map(Into::into);
    let settings = Settings {
        certificate,
        key,
        client_authorities: Some(authority.file("authority.pem").into()),
        clients: ClientCertificates::Required,
        application_protocols: Vec::new(),
    };
    Some(Encryption { mutual: Arc::new(MutualTls::new(settings).unwrap()), optional })
}

fn three() -> Cluster {
    Cluster::of(3).protocols(&protocols()).limits(small_limits()).quick_elections()
}

async fn run(members: &Cluster, id: usize, encryption: Option<Encryption>) -> Member {
    let mut plan = members.plans[id - 1].clone();
    plan.options.encryption = encryption;
    plan.start().await
}

/// Retries a put until it is acknowledged, because on a busy machine the leader may change at any time.
async fn put(handle: &Handle, number: u32, length: usize) {
    let request = Bytes::from([&number.to_be_bytes()[..], &vec![7; length]].concat());
    eventually("the put", async || handle.submit(NOTES, handle.stream(), request.clone()).await.is_ok()).await;
}

fn connected(status: &Status) -> usize {
    status.members.iter().filter(|member| member.connected && member.id != status.id).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_of_one_authority_form_an_ensemble_and_others_stay_outside() {
    let members = three().limits(Limits { bootstrap_requires_all: false, ..small_limits() });
    let authority = Authority::default();
    let stranger = Authority::default();
    let first = run(&members, 1, encryption(&authority, "m1", "127.0.0.1", false)).await;
    let second = run(&members, 2, encryption(&authority, "m2", "127.0.0.1", false)).await;
    let one = first.handle();
    let two = second.handle();
    wait_for_status(&one, "a leader", |status| status.can_commit).await;
    // These values exceed a socket's buffer, and travel in both directions with any leader.
    for number in 0..64 {
        put(if number % 2 == 0 { &one } else { &two }, number, 60_000).await;
    }
    first.until_ready().await;
    second.until_ready().await;
    assert_eq!(one.view().hash(), two.view().hash());

    for (name, encryption) in [
        ("of another authority", encryption(&stranger, "m3", "127.0.0.1", false)),
        ("for another host", encryption(&authority, "m3", "elsewhere", false)),
        ("none", None),
    ] {
        let third = run(&members, 3, encryption).await;
        let refused = third.handle();
        // The refused member keeps dialling while the others commit these writes.
        for number in 0..200 {
            put(&one, number, 10).await;
        }
        let seen_here = connected(&one.status());
        let seen_there = connected(&refused.status());
        assert_eq!((seen_here, seen_there), (1, 0), "a certificate {name}");
        third.stop().await;
    }
    let third = run(&members, 3, encryption(&authority, "m3", "127.0.0.1", false)).await;
    let goal = one.status().applied;
    wait_for_status(&third.handle(), "the third member's catch-up", |status| status.applied >= goal).await;
    for running in [third, second, first] {
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_that_takes_several_rounds_of_reads_arrives_with_and_without_tls() {
    let limits = Limits { segment_bytes: 32 << 20, change_bytes: 2 << 20, ..small_limits() };
    for authority in [None, Some(Authority::default())] {
        let members = Cluster::of(2).protocols(&protocols()).limits(limits).quick_elections();
        let certified = |name| authority.as_ref().and_then(|authority| encryption(authority, name, "127.0.0.1", false));
        let running = [run(&members, 1, certified("m1")).await, run(&members, 2, certified("m2")).await];
        for (number, member) in (0..).zip(&running) {
            put(&member.handle(), number, 1280 << 10).await;
        }
        for member in running {
            member.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_enables_tls_between_members() {
    let members = three();
    let authority = Authority::default();
    let certified = |id: usize, optional| encryption(&authority, &format!("m{id}"), "127.0.0.1", optional);
    let mut running = Vec::new();
    for id in 1..=3 {
        running.push(run(&members, id, None).await);
    }
    // First each member gets a certificate, and then each member requires TLS.
    for (round, optional) in [(1, true), (2, false)] {
        for id in 1..=3_usize {
            running.remove(0).stop().await;
            running.push(run(&members, id, certified(id, optional)).await);
            let handle = running[2].handle();
            wait_for_status(&handle, "both others", |status| connected(status) == 2 && status.can_commit).await;
            put(&handle, round * 10 + u32::try_from(id).unwrap(), 100).await;
        }
    }
    for running in running {
        running.stop().await;
    }
}
