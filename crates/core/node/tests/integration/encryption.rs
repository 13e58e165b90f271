//! Members that encrypt what they say to each other, with real files, threads and sockets: who is let in, and how an ensemble
//! that runs learns it.

use crate::notes;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_node::{Encryption, Handle, Limits, MemberAddress, NodeId, Options, Running, Status, Timing, start};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::TempDir;
use tls::{ClientCertificates, MutualTls, Settings};
use tokio::time::{sleep, timeout};

use crate::notes::{NOTES, protocols};

/// How long anything may take before the test fails.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Signs certificates of members.
struct Authority {
    folder: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Authority {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("authority.pem"), issuer.pem()).unwrap();
        Authority { folder, issuer }
    }

    /// How the owner of a certificate for this host speaks with the others.
    fn encryption(&self, name: &str, host: &str, optional: bool) -> Option<Encryption> {
        let key = KeyPair::generate().unwrap();
        let parameters = CertificateParams::new(vec![host.to_owned()]).unwrap();
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        let file = |ending: &str| self.folder.path().join(format!("{name}.{ending}"));
        std::fs::write(file("pem"), certificate.pem()).unwrap();
        std::fs::write(file("key"), key.serialize_pem()).unwrap();
        let settings = Settings {
            certificate: file("pem"),
            key: file("key"),
            client_authorities: Some(self.folder.path().join("authority.pem")),
            clients: ClientCertificates::Required,
            application_protocols: Vec::new(),
        };
        Some(Encryption { mutual: Arc::new(MutualTls::new(settings).unwrap()), optional })
    }
}

fn addresses() -> Vec<MemberAddress> {
    let address = |id| MemberAddress {
        id: NodeId(id),
        name: format!("m{id}"),
        peer: test_kit::free_address(),
        client: BTreeMap::new(),
        priority: 0,
    };
    (1..=3).map(address).collect()
}

async fn run(data: &Path, members: &[MemberAddress], id: u64, encryption: Option<Encryption>) -> Running {
    let options = Options {
        ensemble: "test".into(),
        id: NodeId(id),
        members: members.to_vec(),
        join: false,
        listen_peer: None,
        encryption,
        data: data.join(format!("m{id}")),
        timing: Timing::default(),
        limits: Limits { segment_bytes: 1 << 20, entry_bytes: 64 << 10, change_bytes: 64 << 10, ..Limits::default() },
    };
    start(options, protocols()).await.unwrap()
}

async fn wait_for(handle: &Handle, what: &str, wanted: impl FnMut(&Arc<Status>) -> bool) {
    let mut changes = handle.status_changes();
    let seen = timeout(TIMEOUT, changes.wait_for(wanted)).await;
    assert!(seen.is_ok(), "{what} did not come: {:?}", handle.status());
}

/// Puts the same until it is acknowledged: on a busy machine the leader may change at any time.
async fn put(handle: &Handle, number: u32, length: usize) {
    let request = Bytes::from([&number.to_be_bytes()[..], &vec![7; length]].concat());
    let acknowledged = async {
        while handle.submit(NOTES, handle.stream(), request.clone()).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, acknowledged).await.unwrap();
}

fn connected(status: &Arc<Status>) -> usize {
    status.members.iter().filter(|member| member.connected && member.id != status.id).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_of_one_authority_form_an_ensemble_and_others_stay_outside() {
    let (folder, authority, stranger) = (tempfile::tempdir().unwrap(), Authority::new(), Authority::new());
    let members = addresses();
    let first = run(folder.path(), &members, 1, authority.encryption("m1", "127.0.0.1", false)).await;
    let second = run(folder.path(), &members, 2, authority.encryption("m2", "127.0.0.1", false)).await;
    let (one, two) = (first.handle(), second.handle());
    wait_for(&one, "a leader", |status| status.can_commit).await;
    // More than a socket takes at once, in both directions, whoever leads.
    for number in 0..64 {
        put(if number % 2 == 0 { &one } else { &two }, number, 60_000).await;
    }
    one.barrier().await.unwrap();
    two.barrier().await.unwrap();
    assert_eq!(one.view().hash(), two.view().hash());

    for (name, encryption) in [
        ("of another authority", stranger.encryption("m3", "127.0.0.1", false)),
        ("for another host", authority.encryption("m3", "elsewhere", false)),
        ("none", None),
    ] {
        let third = run(folder.path(), &members, 3, encryption).await;
        let heard = third.handle();
        // Its attempts go on all the while that the others decide these.
        for number in 0..200 {
            put(&one, number, 10).await;
        }
        let (seen_here, seen_there) = (connected(&one.status()), connected(&heard.status()));
        assert_eq!((seen_here, seen_there), (1, 0), "a certificate {name}");
        third.stop().await;
    }
    let third = run(folder.path(), &members, 3, authority.encryption("m3", "127.0.0.1", false)).await;
    let goal = one.status().applied;
    wait_for(&third.handle(), "what the others have", |status| status.applied >= goal).await;
    for running in [third, second, first] {
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ensemble_learns_to_encrypt_one_member_after_the_other() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let members = addresses();
    let certified = |id: u64, optional| authority.encryption(&format!("m{id}"), "127.0.0.1", optional);
    let mut running = Vec::new();
    for id in 1..=3 {
        running.push(run(folder.path(), &members, id, None).await);
    }
    // First everybody gets a certificate, then nobody speaks in plain text any more.
    for (round, optional) in [(1, true), (2, false)] {
        for id in 1..=3_u64 {
            running.remove(0).stop().await;
            running.push(run(folder.path(), &members, id, certified(id, optional)).await);
            let handle = running[2].handle();
            wait_for(&handle, "both others", |status| connected(status) == 2 && status.can_commit).await;
            put(&handle, round * 10 + u32::try_from(id).unwrap(), 100).await;
        }
    }
    for running in running {
        running.stop().await;
    }
}
