//! The commands for backups on a bad day: members that are down or behind, files that are no backups, and root at the keyboard.

use std::fs::{self, File, Permissions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::{admin, binary};
use rustix::process::{getegid, geteuid};
use serde_json::json;

use crate::storage::{conclave, revision, text, well};

/// The checks of preflight whose errors depend on the machine.
pub(crate) const OF_THE_MACHINE: [&str; 2] = ["--ignore", "room"];

/// The errors of a command that must fail.
pub(crate) fn refused(arguments: &[&str]) -> String {
    let CommandOutput { success, output, errors, .. } = conclave(arguments);
    assert!(!success, "conclave {arguments:?} succeeds:\n{output}{errors}");
    errors
}

#[test]
fn a_backup_comes_from_any_member_with_a_quorum_and_without_one_only_on_request() {
    let mut ensemble = Ensemble::start_with_deadlines(3, &[]).unwrap();
    let [first, second, last] = [0, 1, 2].map(|at| ensemble.members()[at].clone());
    let folder = tempfile::tempdir().unwrap();
    let [named, found, stale] = ["named", "found", "stale"].map(|name| folder.path().join(name));
    ensemble.make_leader("m3").unwrap();
    etcdctl(&last.etcd, &["put", "key", "value"], "").unwrap();
    ensemble.kill("m1").unwrap();
    let saved = well(&["snapshot", "save", "--admin", &first.admin, "--admin", &second.admin, text(&named)]);
    assert!(saved.contains("OK, revision 2,") && !saved.contains("warning"), "{saved}");
    assert!(well(&["snapshot", "save", "--config", text(&first.config), text(&found)]).contains("OK, revision 2,"));

    ensemble.kill("m2").unwrap();
    admin::ask_until(&last.admin, "the loss of the quorum", |report| report["can_read"] == false).unwrap();
    let errors = refused(&["snapshot", "save", "--admin", &last.admin, text(&stale)]);
    assert!(errors.contains("member recover-majority") && errors.contains("--stale"), "{errors}");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2, "the failure leaves no file");
    let saved = well(&["snapshot", "save", "--stale", "--admin", &last.admin, text(&stale)]);
    assert!(saved.contains("OK, revision 2,") && saved.contains("newer acknowledged writes may be missing"), "{saved}");
}

/// An admin address with this status, and this answer to a request for a backup. It serves until the test ends.
fn stand_in(status: String, code: u16, backup: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let head: Vec<String> =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let Some(line) = head.first() else { continue };
            let (code, body) = if line.contains("/status") { (200, status.as_bytes()) } else { (code, &backup[..]) };
            // After a stall, the client may have given up.
            let _ = write!(stream, "HTTP/1.0 {code} X\r\nContent-Length: {}\r\n\r\n", body.len());
            let _ = stream.write_all(body);
        }
    });
    address
}

#[test]
fn a_backup_that_is_cut_or_refused_is_fetched_from_the_next_member() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let [old, file] = ["old", "new"].map(|name| ensemble.data().join(name));
    well(&["snapshot", "save", "--admin", &member.admin, text(&old)]);
    let old = fs::read(old).unwrap();
    etcdctl(&member.etcd, &["put", "key", "value"], "").unwrap();
    let mut status = admin::ask_until(&member.admin, "the write", |report| report["revision"] == 2).unwrap();
    status["members"] = json!([]);
    for (code, answer, words) in [
        (200, old[..old.len() - 1].to_vec(), "invalid backup"),
        (503, b"the reason of the member".to_vec(), "the reason of the member"),
    ] {
        let other = stand_in(status.to_string(), code, answer);
        let errors = refused(&["snapshot", "save", "--admin", &other, text(&file)]);
        assert!(errors.contains(words), "{errors}");
        assert!(!file.exists() && !file.with_extension("unfinished").exists());
        let saved = well(&["snapshot", "save", "--admin", &other, "--admin", &member.admin, text(&file)]);
        assert!(saved.contains("OK, revision 2,") && saved.contains("from m1"), "{saved}");
        fs::remove_file(&file).unwrap();
    }
}

#[test]
fn what_is_no_backup_or_no_admin_address_is_named_with_the_next_step() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let path = |name: &str| text(&ensemble.data().join(name)).to_owned();
    well(&["snapshot", "save", "--admin", &member.admin, &path("backup")]);
    well(&["export", "etcd", &path("backup"), "--output", &path("etcd.db")]);
    assert!(run(Command::new("gzip").arg(path("backup")), "").unwrap().success);
    fs::write(path("snapshot.0"), "ZKSN\0\0\0\x02").unwrap();
    fs::write(path("empty"), "").unwrap();
    for (file, words) in [
        ("backup.gz", "Unpack it with `gunzip`"),
        ("backup", "no such file"),
        ("nowhere/backup", "no such file"),
        ("etcd.db", "`conclave import etcd`"),
        ("snapshot.0", "`conclave import zookeeper`"),
        ("empty", "the file is empty"),
        ("m1", "it is a folder"),
    ] {
        for errors in [
            refused(&["snapshot", "restore", "--config", text(&member.config), &path(file)]),
            refused(&["export", "etcd", &path(file), "--output", &path("output")]),
        ] {
            assert!(errors.contains(words), "{file}: {errors}");
        }
    }
    let url = format!("http://{}", member.admin);
    well(&["member", "list", "--admin", &format!("{0},{0}", member.admin)]);
    for (address, words) in [(url.as_str(), "without http://"), ("127.0.0.1:admin", "--admin 127.0.0.1:admin")] {
        for command in [&["member", "list"][..], &["snapshot", "save", &path("output")]] {
            let errors = refused(&[command, &["--admin", address]].concat());
            assert!(errors.contains(words), "{errors}");
        }
    }
}

/// The user and the group of the member. Only root can act as another one.
fn service_user() -> (u32, u32) {
    if geteuid().is_root() { (10001, 10001) } else { (geteuid().as_raw(), getegid().as_raw()) }
}

/// The check `folder` of preflight, as the user of the member.
fn preflight(config: &Path) -> CommandOutput {
    // That user may not be allowed to enter the folder of the program.
    let program = File::open(binary()).unwrap();
    let mut command = Command::new(format!("/proc/self/fd/{}", program.as_raw_fd()));
    command.args(["preflight", "--config", text(config)]).args(OF_THE_MACHINE);
    run(command.uid(service_user().0).gid(service_user().1).current_dir("/"), "").unwrap()
}

fn assert_owned(path: &Path) {
    let found = path.metadata().unwrap();
    assert_eq!((found.uid(), found.gid()), service_user(), "{}", path.display());
    fs::read_dir(path).into_iter().flatten().for_each(|entry| assert_owned(&entry.unwrap().path()));
}

#[test]
fn restored_files_belong_to_the_owner_of_the_folder_and_preflight_finds_those_that_do_not() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.members()[0].clone();
    let backup = ensemble.data().join("backup");
    well(&["snapshot", "save", "--admin", &member.admin, text(&backup)]);
    ensemble.kill("m1").unwrap();
    let folder = tempfile::tempdir().unwrap();
    chown(folder.path(), Some(service_user().0), Some(service_user().1)).unwrap();
    let config = folder.path().join("m1.toml");
    let data = folder.path().join("m1");
    let original = fs::read_to_string(&member.config).unwrap();
    fs::write(&config, format!("{original}\n[backup]\nfolder = \"copies\"\n")).unwrap();
    fs::set_permissions(&config, Permissions::from_mode(0o644)).unwrap();

    let beside = folder.path().join("new/data");
    let told = well(&["snapshot", "restore", "--config", text(&config), "--data", text(&beside), text(&backup)]);
    assert!(told.contains("Before the start, set data = ") && !data.exists(), "{told}");
    assert_owned(&folder.path().join("new"));
    fs::rename(&beside, &data).unwrap();
    let told = preflight(&config);
    assert!(told.success, "{told:?}");
    well(&["member", "recover-majority", "--yes", "--config", text(&config)]);
    ["log", "snapshots"].iter().for_each(|inner| assert_owned(&data.join(inner)));

    let snapshots = fs::read_dir(data.join("snapshots")).unwrap().map(|entry| entry.unwrap().path());
    let snapshot = snapshots.max_by_key(|file| file.metadata().unwrap().len()).unwrap();
    assert!(well(&["snapshot", "verify", text(&snapshot)]).contains("lacks the later writes in the member's log"));
    fs::set_permissions(&snapshot, Permissions::from_mode(0o000)).unwrap();
    fs::create_dir(folder.path().join("copies")).unwrap();
    fs::set_permissions(folder.path().join("copies"), Permissions::from_mode(0o555)).unwrap();
    let told = preflight(&config);
    let errors: Vec<&str> = told.output.lines().filter(|line| line.starts_with("error   folder")).collect();
    let [file, copies] = errors[..] else { panic!("{told:?}") };
    assert!(!told.success && file.contains(text(&snapshot)) && copies.contains("backup.folder"), "{told:?}");
}

#[test]
fn a_restore_passes_the_revisions_of_loads_and_of_earlier_restores() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.members()[0].clone();
    let backup = ensemble.data().join("backup");
    let config = text(&member.config);
    let put = || etcdctl(&member.etcd, &["put", "key", "value"], "").unwrap();
    put();
    well(&["snapshot", "save", "--config", config, text(&backup)]);
    well(&["snapshot", "load", "--config", config, "--protocol", "etcd", "--replace", "--yes", text(&backup)]);
    for options in [&[][..], &[], &["--bump-revision", "500000000000000000"]] {
        put();
        let seen = revision(&member);
        ensemble.kill("m1").unwrap();
        fs::remove_dir_all(&member.data).unwrap();
        well(&[&["snapshot", "restore", "--config", config, text(&backup)], options].concat());
        ensemble.restart("m1").unwrap();
        let refusal = etcdctl(&member.etcd, &["get", "key", &format!("--rev={seen}")], "").unwrap_err();
        assert!(format!("{refusal:#}").contains("has been compacted"), "{refusal:#}");
    }
    let first = revision(&member);
    assert!(first > 500_000_000_000_000_000);
    ensemble.kill("m1").unwrap();
    ensemble.restart("m1").unwrap();
    etcdctl(&member.etcd, &["get", "key", &format!("--rev={first}")], "").expect("a restart makes no jump");
}

/// Replaces the only member by one that starts from this backup.
pub(crate) fn restore_alone(ensemble: &mut Ensemble, backup: &Path) {
    let member = ensemble.member("m1").clone();
    ensemble.kill("m1").unwrap();
    fs::remove_dir_all(&member.data).unwrap();
    well(&["snapshot", "restore", "--config", text(&member.config), text(backup)]);
    ensemble.restart("m1").unwrap();
}

#[test]
fn no_order_of_restores_recoveries_and_loads_lowers_the_revision() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.member("m1").clone();
    let config = text(&member.config);
    let [first, later] = ["first", "later"].map(|name| ensemble.data().join(name));
    etcdctl(&member.etcd, &["put", "key", "value"], "").unwrap();
    well(&["snapshot", "save", "--config", config, text(&first)]);
    restore_alone(&mut ensemble, &first);
    etcdctl(&member.etcd, &["put", "key", "later"], "").unwrap();
    well(&["snapshot", "save", "--config", config, text(&later)]);

    // The first backup knows of no other step, so its restore follows each of them.
    for step in ["recover", "restore first", "load", "restore first", "restore later", "restore first"] {
        etcdctl(&member.etcd, &["put", "key", step], "").unwrap();
        let seen = revision(&member);
        match step {
            "restore first" => restore_alone(&mut ensemble, &first),
            "restore later" => restore_alone(&mut ensemble, &later),
            "load" => {
                well(&[
                    "snapshot",
                    "load",
                    "--config",
                    config,
                    "--protocol",
                    "etcd",
                    "--replace",
                    "--yes",
                    text(&later),
                ]);
                crate::loading::keys(&member);
            }
            _ => {
                ensemble.kill("m1").unwrap();
                well(&["member", "recover-majority", "--yes", "--config", config]);
                ensemble.restart("m1").unwrap();
            }
        }
        let refusal = etcdctl(&member.etcd, &["get", "key", &format!("--rev={seen}")], "").unwrap_err();
        assert!(format!("{refusal:#}").contains("has been compacted"), "{step}: {refusal:#}");
    }
}

/// Runs the program with these bytes in a pipe. Returns its output, or its errors if it fails.
fn piped(arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, String> {
    test_kit::wait_until("a run that gets the member's status in time", || match piped_once(arguments, input) {
        Err(errors) if errors.contains("timed out after 2s") => Err(errors),
        outcome => Ok(outcome),
    })
}

fn piped_once(arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(binary());
    command.args(arguments).current_dir(folder.path()).env("TMPDIR", folder.path());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A command that refuses does not read its input.
    let _ = child.stdin.take().unwrap().write_all(input);
    let ended = child.wait_with_output().unwrap();
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "{arguments:?} leaves a file");
    if ended.status.success() {
        return Ok(ended.stdout);
    }
    let errors = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert!(ended.stdout.is_empty(), "{arguments:?} fails after some output: {errors}");
    Err(errors)
}

#[test]
fn a_backup_goes_through_pipes_and_a_cut_one_changes_nothing() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.members()[0].clone();
    let value = || etcdctl(&member.etcd, &["get", "key", "--print-value-only"], "").unwrap_or_default();
    etcdctl(&member.etcd, &["put", "key", "saved"], "").unwrap();
    etcdctl(&member.etcd, &["put", "large"], &"x".repeat(200_000)).unwrap();
    let backup = piped(&["snapshot", "save", "--admin", &member.admin, "-"], b"").unwrap();
    etcdctl(&member.etcd, &["put", "key", "later"], "").unwrap();

    let restored = ensemble.data().join("restored");
    let exported = ensemble.data().join("exported");
    let verify = ["snapshot", "verify", "-"];
    let export = ["export", "etcd", "-", "--output", text(&exported)];
    let restore = ["snapshot", "restore", "-", "--alone", "--config", text(&member.config), "--data", text(&restored)];
    let load = ["snapshot", "load", "-", "--protocol", "etcd", "--replace", "--admin", &member.admin, "--yes"];
    let commands: [&[&str]; 4] = [&verify, &export, &restore, &load];
    for command in commands {
        for length in [0, 10, backup.len() / 2, backup.len() - 1] {
            let errors = piped(command, &backup[..length]).unwrap_err();
            assert!(errors.contains("invalid backup (standard input)"), "{errors}");
        }
    }
    assert!(piped(&load[..load.len() - 1], &backup).unwrap_err().contains("add --yes"));
    assert!(!restored.exists() && !exported.exists() && value().trim() == "later");

    for command in commands {
        piped(command, &backup).unwrap();
    }
    test_kit::wait_until("the loaded value", || value().trim() == "saved");
    ensemble.kill("m1").unwrap();
    fs::remove_dir_all(&member.data).unwrap();
    fs::rename(&restored, &member.data).unwrap();
    ensemble.restart("m1").unwrap();
    test_kit::wait_until("the restored value", || value().trim() == "saved");
}

#[test]
fn a_save_to_standard_output_fails_for_a_bad_backup_a_closed_pipe_and_a_terminal() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let save = ["snapshot", "save", "-", "--admin", &member.admin];
    let backup = piped(&save, b"").unwrap();
    let mut status = admin::ask_until(&member.admin, "the quorum", |report| report["can_read"] == true).unwrap();
    status["members"] = json!([]);
    let other = stand_in(status.to_string(), 200, backup.repeat(2));
    assert!(piped(&["snapshot", "save", "-", "--admin", &other], b"").unwrap_err().contains("invalid backup"));
    let second = piped(&["snapshot", "save", "-", "--admin", &other, "--admin", &member.admin], b"").unwrap();
    piped(&["snapshot", "verify", "-"], &second).unwrap();

    let closed = std::io::pipe().unwrap().1;
    let terminal = File::options().read(true).write(true).open("/dev/ptmx").unwrap();
    for (output, words) in [(Stdio::from(closed), "cannot write the backup"), (Stdio::from(terminal), "is a terminal")]
    {
        let ended = Command::new(binary()).args(save).stdout(output).output().unwrap();
        let errors = String::from_utf8_lossy(&ended.stderr);
        assert!(!ended.status.success() && errors.contains(words), "{errors}");
    }
}
