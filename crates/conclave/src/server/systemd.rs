//! Start-up notification for systemd (`Type=notify`): decides when `systemctl start` and `systemctl restart` return.
//!
//! A restart ends only when the member has caught up with a quorum, so a script can restart the next member then. Any other start
//! also ends without a leader, because the other members may be started only afterwards.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::time::Duration;

use node::{Handle, Status};
use tokio::time::timeout;
use tracing::warn;

/// How long a member looks for a leader before it reports that there is none.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a start waits for a member that is behind its leader. A boot and `apt` wait for the start.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a message waits for room in systemd's queue.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Reports the start of a member whose ports are open. Does nothing without `NOTIFY_SOCKET`, and never resolves.
pub(crate) async fn report_start(member: Handle) -> Infallible {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty()) {
        report_to(&socket, member).await;
    }
    std::future::pending().await
}

/// Marks the orderly stop of a member that had a quorum. The start after a crash waits for none: `apt` would hang behind it.
pub(crate) fn note_stop(member: &Handle) {
    if member.has_caught_up()
        && let Some(marker) = marker()
        && let Err(error) = std::fs::write(&marker, "")
    {
        warn!("cannot write {}: {error}. `systemctl restart` will not wait for a quorum", marker.display());
    }
}

async fn report_to(socket: &OsStr, member: Handle) {
    let restart = marker().filter(|marker| marker.exists());
    let without_leader = async {
        if restart.is_some() {
            until_without_leader(&member).await;
            notify(socket, "STATUS=no leader: the restart waits for a quorum. See `conclave status`").await;
        } else if timeout(CATCH_UP_TIMEOUT, until_without_leader(&member)).await.is_ok() {
            notify(socket, "READY=1\nSTATUS=started without a leader. See `conclave status`").await;
        } else {
            notify(socket, "READY=1\nSTATUS=started, but still catching up. See `conclave status`").await;
        }
    };

    let caught_up = member.clone().until_caught_up();
    tokio::pin!(caught_up);
    tokio::select! {
        () = &mut caught_up => {}
        () = without_leader => caught_up.await,
    }

    // Otherwise the member has failed.
    if member.has_caught_up() {
        if let Some(marker) = &restart
            && let Err(error) = std::fs::remove_file(marker)
        {
            warn!("cannot delete {}: {error}", marker.display());
        }
        notify(socket, "READY=1\nSTATUS=started").await;
    }
}

/// The file which shows that the member had a quorum before a restart. With `RuntimeDirectoryPreserve=restart`, a stop or a reboot
/// removes it.
fn marker() -> Option<PathBuf> {
    let folders = std::env::var_os("NOTIFY_SOCKET").and(std::env::var_os("RUNTIME_DIRECTORY"))?;
    Some(std::env::split_paths(&folders).find(|folder| folder.is_absolute())?.join("had-quorum"))
}

/// Resolves after [`LEADER_TIMEOUT`] without a leader. A member that catches up has one, although it names none.
async fn until_without_leader(member: &Handle) {
    let has_leader = |status: &Status| status.can_read || status.is_behind() || !status.transfers.is_empty();
    let mut status = member.status_changes();
    while status.wait_for(|status| !has_leader(status)).await.is_ok() {
        if timeout(LEADER_TIMEOUT, status.wait_for(|status| has_leader(status))).await.is_err() {
            return;
        }
    }
    std::future::pending::<()>().await;
}

async fn notify(socket: &OsStr, message: &'static str) {
    let socket = socket.to_owned();
    let sent = tokio::task::spawn_blocking(move || {
        if let Err(error) = send(&socket, message) {
            warn!("cannot notify systemd at NOTIFY_SOCKET = {}: {error}", socket.display());
        }
    });
    // It fails only while the runtime stops.
    let _ = sent.await;
}

fn send(socket: &OsStr, message: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => os::abstract_address(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_TIMEOUT))?;
    sender.send_to_addr(message.as_bytes(), &address).map(drop)
}
