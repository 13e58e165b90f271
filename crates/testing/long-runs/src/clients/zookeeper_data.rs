//! Data folders of real ZooKeeper servers become an ensemble, with every node as the server had it.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::output_of;
use conclave_e2e::zookeeper::connection::Session;
use conclave_e2e::zookeeper::nodes::{NodeClient, Nodes, require_same, snapshots};
use conclave_e2e::zookeeper::server::{RealServer, SUPER_DIGEST};

/// Fills a server of this class path, kills it, and imports its folder; once for each of these lines of `zoo.cfg`. Without its snapshots, the
/// folder of an old server leads to the same nodes.
pub(crate) fn moves(classes: &str, is_old: bool, settings: &[&str]) -> anyhow::Result<()> {
    for further in settings {
        let folder = tempfile::tempdir()?;
        let server = RealServer::start_from(classes.as_ref(), folder.path(), "")?;
        let mut client = NodeClient::open(&server.address, Session::default())?;
        client.fill("/first", is_old)?;
        client.limit("/first")?;
        let session = client.session;
        drop(server);
        let server = RealServer::start_from(classes.as_ref(), folder.path(), &format!("snapCount=400\n{further}"))?;
        let mut client = NodeClient::open(&server.address, session)?;
        client.fill("/second", is_old)?;
        client.change_during_snapshots(folder.path())?;
        let expected = client.nodes()?;
        drop(server);
        check(folder.path(), session, &expected, is_old)?;
        if is_old {
            for snapshot in snapshots(folder.path())? {
                fs::remove_file(snapshot)?;
            }
            check(folder.path(), session, &expected, is_old)?;
        }
    }
    Ok(())
}

/// Imports the folder, and compares what a client sees that comes back to its session.
fn check(folder: &Path, session: Session, expected: &Nodes, is_old: bool) -> anyhow::Result<()> {
    let backup = folder.join("backup");
    conclave(&["import".as_ref(), "zookeeper".as_ref(), folder, "--output".as_ref(), &backup])?;
    let digest = format!("zookeeper.super_digest={SUPER_DIGEST}");
    let mut ensemble = Ensemble::start_with(1, &[&digest, "zookeeper.extended_types=true"])?;
    let member = ensemble.members()[0].clone();
    ensemble.kill(&member.name)?;
    fs::remove_dir_all(&member.data)?;
    conclave(&["snapshot".as_ref(), "restore".as_ref(), &backup, "--config".as_ref(), &member.config])?;
    fs::remove_file(&backup)?;
    ensemble.restart(&member.name)?;
    ensemble.leader_known_by(&member.name)?;
    let mut client = NodeClient::open(&member.zookeeper, session)?;
    ensure!(client.session.id == session.id, "the session is gone");
    let mut found = client.nodes()?;
    let mut expected = expected.clone();
    if is_old {
        // It has no list of servers, so the parent has a child less.
        found.remove("/zookeeper");
        expected.remove("/zookeeper");
    }
    require_same(&found, &expected)?;
    ensemble.stop()
}

fn conclave(arguments: &[&Path]) -> anyhow::Result<()> {
    output_of(Command::new(binary()).args(arguments), "").map(drop)
}
