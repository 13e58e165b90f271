//! Backups in a real S3 server: encrypted under writes, restored, damaged, and with a server that hangs or dies.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use conclave_e2e::admin;
use conclave_e2e::certificates::certificates;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::load::Load;
use conclave_e2e::s3::{BUCKET, IDENTITY, RECIPIENT, S3Server, SECRET_KEY};
use test_kit::wait_until;

use crate::backups::refused;
use crate::storage::{conclave, revision, text, wait_for_words, well};

/// Writes of every writer in each phase of a test.
const WRITES: u64 = 30;
/// A secret key that fits no object.
const OTHER_IDENTITY: &str = "AGE-SECRET-KEY-1HDRQGMFQYQWU89AJ4UMT9R4M9NHYZFETYNRMW3DAT2WXLD7P8S2Q8V2VNS";

/// Members that back up below the prefix `site/`.
fn start(server: &S3Server, count: usize, more: &[&str]) -> Ensemble {
    let own = [
        format!("backup.url=s3://{BUCKET}/site"),
        format!("backup.s3_endpoint={}", server.endpoint()),
        format!("backup.s3_credentials=file:{}", server.credentials_file().display()),
        "backup.flush_interval=200ms".to_owned(),
    ];
    Ensemble::start_with(count, &own.iter().map(String::as_str).chain(more.iter().copied()).collect::<Vec<_>>())
        .unwrap()
}

/// The same with encryption, and the file of the secret key.
fn start_encrypted(server: &S3Server, count: usize) -> (Ensemble, String) {
    let ensemble = start(server, count, &[&format!("backup.recipients={RECIPIENT}")]);
    let identity = ensemble.data().join("identity");
    fs::write(&identity, IDENTITY).unwrap();
    (ensemble, text(&identity).to_owned())
}

/// Waits until the backup has all that the member has applied.
pub(crate) fn wait_for_backup(member: &Member) {
    // The status is published from time to time, so it may still lack the last write.
    let wanted = Some(revision(member));
    let report = admin::ask_until(&member.admin, "the revision", |report| report["revision"].as_u64() >= wanted);
    let applied = report.unwrap()["applied"].as_u64();
    admin::ask_until(&member.admin, "the backup", |report| report["backup"]["reached"].as_u64() >= applied).unwrap();
}

fn put(member: &Member, key: &str, value: &str) {
    etcdctl(&member.etcd, &["put", key], value).unwrap();
}

fn get(member: &Member, key: &str) -> String {
    etcdctl(&member.etcd, &["get", key, "--print-value-only"], "").unwrap().trim().to_owned()
}

fn names(server: &S3Server, suffix: &str) -> Vec<String> {
    server.names("site/m1/").unwrap().into_iter().filter(|name| name.ends_with(suffix)).collect()
}

fn lose(ensemble: &mut Ensemble, member: &Member) {
    ensemble.kill(&member.name).unwrap();
    fs::remove_dir_all(&member.data).unwrap();
}

fn restore<'a>(member: &'a Member, options: &[&'a str]) -> Vec<&'a str> {
    [&["restore", "--config", text(&member.config)], options].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_cluster_comes_back_from_encrypted_objects_at_its_end_and_at_a_moment() {
    let server = S3Server::start().unwrap();
    let (mut ensemble, identity) = start_encrypted(&server, 3);
    let members = ensemble.members().to_vec();
    let first = &members[0];
    members.iter().for_each(wait_for_backup);
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    put(first, "key", "the early value");
    let moment = revision(first).to_string();
    load.advance(WRITES).await.unwrap();
    let promised = load.stop().await.unwrap();
    put(first, "key", "the late value");
    wait_for_backup(first);
    members.iter().for_each(|member| lose(&mut ensemble, member));

    for name in [names(&server, ".snapshot"), names(&server, ".entries")].concat() {
        let object = server.get(&name).unwrap();
        assert!(object.starts_with(b"age-encryption.org/v1\n") && !String::from_utf8_lossy(&object).contains(" value"));
    }
    for member in &members {
        assert!(!server.names(&format!("site/{}/", member.name)).unwrap().is_empty());
        assert!(
            !member.log().contains(SECRET_KEY) && !fs::read_to_string(&member.config).unwrap().contains(SECRET_KEY)
        );
        well(&restore(member, &["--identity", &identity]));
    }
    let early = ensemble.data().join("early");
    let told = well(&restore(first, &["--identity", &identity, "--at", &moment, "--alone", "--data", text(&early)]));
    assert!(told.contains(&format!("restored revision {moment} ")), "{told}");

    ensemble.restart_together(&["m1", "m2", "m3"]).unwrap();
    for member in &members {
        ensemble.leader_known_by(&member.name).unwrap();
        promised.check(&member.name, &member.etcd, &member.zookeeper).await.unwrap();
    }
    assert_eq!(get(first, "key"), "the late value");

    members.iter().for_each(|member| lose(&mut ensemble, member));
    fs::rename(&early, &first.data).unwrap();
    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    assert_eq!(get(first, "key"), "the early value");
}

#[test]
fn a_wrong_key_or_a_bad_object_fails_the_restore_with_its_name_and_changes_nothing() {
    let server = S3Server::start().unwrap();
    let (mut ensemble, identity) = start_encrypted(&server, 1);
    let member = ensemble.members()[0].clone();
    wait_for_backup(&member);
    for round in 0..3 {
        put(&member, "key", &format!("value {round}"));
        wait_for_backup(&member);
    }
    // An orderly stop leaves no upload on its way.
    conclave_e2e::process::send(member.pid, rustix::process::Signal::TERM).unwrap();
    ensemble.forget("m1").unwrap();
    fs::remove_dir_all(&member.data).unwrap();
    let fails = |options: &[&str], words: &[&str]| {
        let errors = refused(&restore(&member, options));
        assert!(words.iter().all(|word| errors.contains(word.trim_start_matches("site/m1/"))), "{words:?}: {errors}");
        assert!(
            !errors.contains("AGE-SECRET-KEY-1") && !errors.contains(SECRET_KEY) && !member.data.exists(),
            "{errors}"
        );
    };
    let snapshot = names(&server, ".snapshot").pop().unwrap();
    let entries = names(&server, ".entries");
    let [.., earlier, middle, last] = &entries[..] else { panic!("{entries:?}") };

    let other = ensemble.data().join("other");
    fs::write(&other, OTHER_IDENTITY).unwrap();
    fails(&["--identity", text(&other)], &["site/m1/", "no key in the identity file fits"]);
    fails(&[], &["--identity"]);

    let with_key = ["--identity", identity.as_str()];
    for name in [&snapshot, middle, last] {
        let whole = server.get(name).unwrap();
        let mut changed = whole.clone();
        let end = whole.len() - 1;
        changed[end] ^= 1;
        for (content, words) in [
            (&changed[..], "damaged"),
            (&whole[..end], "damaged"),
            (&b"plain"[..], "not encrypted"),
            (&server.get(earlier).unwrap()[..], "swapped"),
        ] {
            server.put(name, content).unwrap();
            fails(&with_key, &[name, words]);
        }
        server.delete(name).unwrap();
        fails(&with_key, &[if name == &snapshot { "snapshot" } else { name }]);
        server.put(name, &whole).unwrap();
    }

    let keys = fs::read_to_string(server.credentials_file()).unwrap();
    fs::write(server.credentials_file(), keys.replace(SECRET_KEY, "wrong")).unwrap();
    fails(&with_key, &["SignatureDoesNotMatch"]);
    fs::write(server.credentials_file(), keys).unwrap();
    well(&restore(&member, &with_key));
    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    assert_eq!(get(&member, "key"), "value 2");
}

fn lag_seconds(member: &Member) -> f64 {
    let (_, metrics) = admin::get(&member.admin, "/metrics").unwrap();
    let line = metrics.lines().find(|line| line.starts_with("conclave_backup_lag_seconds")).unwrap();
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}

/// The server stays away until the writes are acknowledged. Writes that waited for it would never be.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_hangs_or_dies_holds_no_write_back_and_leaves_no_gap() {
    let mut server = S3Server::start().unwrap();
    let mut ensemble = start(&server, 1, &[]);
    let member = ensemble.members()[0].clone();
    let status = || conclave(&["status", "--admin", &member.admin]).output;
    wait_for_backup(&member);
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();

    server.pause();
    load.advance(WRITES).await.unwrap();
    let while_hung = revision(&member);
    load.advance(WRITES).await.unwrap();
    let promised = load.stop().await.unwrap();
    wait_until("a lag of the backup", || lag_seconds(&member) >= 2.0);
    let lags = |report: &serde_json::Value| report["backup"]["lag_milliseconds"].as_u64() >= Some(2000);
    admin::ask_until(&member.admin, "the lag in the status", lags).unwrap();
    server.resume();
    wait_for_backup(&member);

    server.kill();
    put(&member, "key", "without the server");
    let while_absent = revision(&member);
    put(&member, "key", "the last value");
    wait_for_words("the status", status, &["members whose backup fails", "Connection refused"]);
    wait_for_words("the log", || member.log(), &["backup failing", "Connection refused"]);
    server.restart().unwrap();
    wait_for_backup(&member);
    wait_until("the end of the lag", || lag_seconds(&member) < 2.0);

    lose(&mut ensemble, &member);
    for moment in [while_hung, while_absent] {
        well(&restore(&member, &["--check", "--at", &moment.to_string()]));
    }
    well(&restore(&member, &[]));
    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    promised.check("m1", &member.etcd, &member.zookeeper).await.unwrap();
    assert_eq!(get(&member, "key"), "the last value");
}

fn authority(folder: &Path) -> Vec<u8> {
    certificates(folder, &[]).unwrap();
    fs::read(folder.join("ca.crt")).unwrap()
}

#[test]
fn a_full_copy_of_several_parts_goes_over_https_with_a_private_authority() {
    let [own, foreign] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let right = authority(own.path());
    let wrong = authority(foreign.path());
    let server = S3Server::start_with_tls(own.path()).unwrap();
    let trusted = own.path().join("trusted.pem");
    fs::write(&trusted, [&wrong[..], &right].concat()).unwrap();
    let mut ensemble =
        start(&server, 1, &[&format!("backup.s3_authorities={}", trusted.display()), "backup.snapshot_interval=1s"]);
    let member = ensemble.members()[0].clone();
    let value = "x".repeat(1_000_000);
    (0..9).for_each(|number| put(&member, &format!("large {number}"), &value));
    wait_until("a full copy with all values", || {
        // A full copy is due by the time of the last change.
        put(&member, "key", "value");
        names(&server, ".snapshot").last().is_some_and(|name| server.get(name).unwrap().len() > 9 * value.len())
    });
    lose(&mut ensemble, &member);

    fs::write(&trusted, wrong).unwrap();
    let errors = refused(&restore(&member, &[]));
    assert!(errors.contains("invalid peer certificate") && errors.contains("backup.s3_authorities"), "{errors}");
    fs::write(&trusted, right).unwrap();
    well(&restore(&member, &[]));
    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    assert!((0..9).all(|number| get(&member, &format!("large {number}")) == value));
}

/// Makes the files of a server whose certificate is its own authority.
fn self_signed(folder: &Path) {
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout server.key -out server.crt \
                     -days 2 -subj /CN=store -addext subjectAltName=IP:127.0.0.1";
    let mut openssl = Command::new("openssl");
    conclave_e2e::process::output_of(openssl.current_dir(folder).args(arguments.split(' ')), "").unwrap();
    fs::copy(folder.join("server.crt"), folder.join("ca.crt")).unwrap();
}

#[test]
fn a_self_signed_server_is_trusted_if_the_authorities_hold_its_certificate() {
    let own = tempfile::tempdir().unwrap();
    self_signed(own.path());
    let server = S3Server::start_with_tls(own.path()).unwrap();
    let trusted = own.path().join("ca.crt");
    let mut ensemble = start(&server, 1, &[&format!("backup.s3_authorities={}", trusted.display())]);
    let member = ensemble.members()[0].clone();
    put(&member, "key", "value");
    wait_for_backup(&member);
    lose(&mut ensemble, &member);
    well(&restore(&member, &["--check"]));

    let foreign = tempfile::tempdir().unwrap();
    self_signed(foreign.path());
    fs::copy(foreign.path().join("ca.crt"), &trusted).unwrap();
    let errors = refused(&restore(&member, &["--check"]));
    assert!(errors.contains("own certificate into backup.s3_authorities"), "{errors}");
}

/// Answers one request as an empty bucket with object lock. Returns whether it took a full copy.
pub(crate) fn answer_with_object_lock(mut stream: &TcpStream) -> Option<bool> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    std::io::copy(&mut reader.take(length.unwrap_or(0)), &mut std::io::sink()).ok()?;
    let has_checksum = head.iter().any(|line| line.starts_with("content-md5") || line.starts_with("x-amz-checksum-"));
    let (method, target) = head.first()?.split_once(' ')?;
    let (status, body) = match method {
        "PUT" if has_checksum => (200, ""),
        "PUT" => (400, "<Error><Code>InvalidRequest</Code></Error>"),
        _ if target.contains("list-type") => (200, "<ListBucketResult></ListBucketResult>"),
        _ => (404, ""),
    };
    let headers = format!("Connection: close\r\nETag: \"1\"\r\nContent-Length: {}", body.len());
    write!(stream, "HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").ok()?;
    Some(has_checksum && target.contains(".snapshot"))
}

#[test]
fn a_server_that_demands_a_checksum_gets_a_full_copy() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("backup.s3_endpoint=http://{}", listener.local_addr().unwrap());
    let (sender, copies) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            if answer_with_object_lock(&stream) == Some(true) && sender.send(()).is_err() {
                break;
            }
        }
    });
    let keys = tempfile::NamedTempFile::new().unwrap();
    fs::write(keys.path(), "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n").unwrap();
    let credentials = format!("backup.s3_credentials=file:{}", keys.path().display());
    let ensemble = Ensemble::start_with(1, &["backup.url=s3://locked/site", &endpoint, &credentials]).unwrap();
    put(&ensemble.members()[0], "key", "value");
    copies.recv_timeout(test_kit::WAIT_TIMEOUT).expect("a full copy with a checksum arrives");
}
