//! Before the members serve the copy: whether the servers were started again after `--finish`.
//!
//! ```text
//! last position   1, then three lines of text: the election addresses with commas, dataLogDir, dataDir
//! ```

use std::path::Path;
use std::time::Duration;

use frontend::migration::live::ImportStatus;
use tokio::task::JoinSet;
use zookeeper_data::ServerFolder;

use super::WHOLE;
use super::source::QuorumServer;

/// How long a machine may take to accept a connection. The sessions of the clients wait meanwhile.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The position of a finished import.
pub(super) fn position(servers: &[QuorumServer], data: &Path, logs: Option<&Path>) -> Vec<u8> {
    let addresses: Vec<&str> = servers.iter().map(|server| server.election.as_str()).collect();
    let [logs, data] = [logs.unwrap_or(data), data].map(|folder| std::path::absolute(folder).unwrap_or_default());
    [WHOLE, format!("{}\n{}\n{}", addresses.join(","), logs.display(), data.display()).as_bytes()].concat()
}

/// See [`frontend::ImportRules::check_source`]. Stopped servers on other machines cannot be asked, so the line never says that nothing is
/// missing.
pub(crate) async fn check_source(finished: &ImportStatus) -> Result<String, String> {
    let text = String::from_utf8_lossy(finished.position.strip_prefix(WHOLE).unwrap_or_default());
    if let [addresses, logs, data] = text.splitn(3, '\n').collect::<Vec<_>>()[..] {
        // Servers elect a leader before they take a write, and each leader begins an epoch.
        let epoch_zxid =
            ServerFolder::open(Path::new(data), Some(Path::new(logs))).and_then(|folder| folder.epoch_zxid());
        if let Some(zxid) = epoch_zxid.ok().filter(|zxid| *zxid > finished.revision) {
            return Err(format!(
                "ZooKeeper ran again: {data} has reached zxid {zxid:#x}, and the copy is at {:#x}",
                finished.revision
            ));
        }

        let mut asked = JoinSet::new();
        for address in addresses.split_terminator(',').map(str::to_owned) {
            asked.spawn(async move {
                node::resolve_ahead(&address).await.ok()?;
                node::connect_within(&address, CONNECT_TIMEOUT).await.ok().map(|_| address)
            });
        }
        if let Some(address) = asked.join_all().await.into_iter().flatten().min() {
            return Err(format!("the ZooKeeper server at {address} runs again"));
        }
    }

    Ok(format!(
        "note: the data are those of --finish, at zxid {:#x}. If the servers were started since, their newer writes are missing",
        finished.revision
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::TcpListener;

    use super::super::tests::finished_at;
    use super::*;

    #[tokio::test]
    async fn a_server_that_runs_or_ran_again_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let files = folder.path().join("version-2");
        fs::create_dir(&files).unwrap();
        fs::write(files.join("log.1"), "").unwrap();
        let finished = finished_at(position(&[], folder.path(), None)).await;
        assert!(check_source(&finished).await.unwrap().contains("those of --finish, at zxid 0x1."));
        fs::write(files.join("currentEpoch"), "2").unwrap();
        assert!(check_source(&finished).await.unwrap_err().contains("has reached zxid 0x200000000"));

        let running = TcpListener::bind("127.0.0.1:0").unwrap();
        let election = running.local_addr().unwrap().to_string();
        let server = QuorumServer { quorum: String::new(), election: election.clone() };
        let finished = finished_at(position(&[server], &folder.path().join("elsewhere"), None)).await;
        assert_eq!(check_source(&finished).await, Err(format!("the ZooKeeper server at {election} runs again")));
        assert!(check_source(&finished_at(WHOLE.to_vec()).await).await.is_ok(), "older versions note no server");
    }
}
