//! The real servers of one story: their data, their disks and their links.
//!
//! Each server logs in at its master as a user of its own. A cut disables such users, which also lasts through restarts.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::process::output_of;
use conclave_e2e::redis::{Addresses, ReplicaSet, Server};
use tempfile::TempDir;
use test_kit::Wait;

/// The files and folders with a server's data.
const DATA: [&str; 2] = ["dump.rdb", "appendonlydir"];

pub(super) struct Servers {
    pub(super) set: ReplicaSet,
    outside: Option<Server>,
    program: PathBuf,
    /// The files of users, and the older disks.
    folder: TempDir,
    deletions: usize,
}

impl Servers {
    /// Starts linked servers with the keys 1 to 3, and copies their disks.
    pub(super) fn start(program: &Path, persistence: &[&str]) -> anyhow::Result<Servers> {
        let folder = tempfile::tempdir()?;
        write_users(folder.path(), persistence.len(), None)?;
        let addresses: Vec<Addresses> = persistence.iter().map(|_| Addresses::same()).collect();
        let set = ReplicaSet::start_at(program, "story", &addresses, |own| {
            let index = addresses.iter().position(|one| one.direct == own.direct).expect("it is one of them");
            let disk = match persistence[index] {
                "aof" => "appendonly yes\nappendfsync always",
                "rdb" => "save 3600 1",
                _ => "",
            };
            let users = folder.path().join(format!("users-{index}"));
            // The model has no PING, which would move the offsets.
            let link = "repl-ping-replica-period 3600\nrepl-timeout 7200\nrepl-diskless-sync-delay 2";
            vec![format!("{disk}\n{link}\naclfile {}\nmasteruser s{index}\nmasterauth secret", users.display())]
        })?;
        let servers = Servers { set, outside: None, program: program.to_owned(), folder, deletions: 0 };
        servers.write_everywhere(&["MSET", "1", "1", "2", "1", "3", "1"], "3")?;
        for (index, server) in servers.set.servers.iter().enumerate() {
            Wait::new("the end of the rewrite").until(|| -> anyhow::Result<()> {
                let fields = ["aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress"];
                ensure!(fields.iter().all(|field| server.info(field).is_ok_and(|value| value == "0")), "it runs");
                Ok(())
            })?;
            if index > 0 || persistence[0] != "none" {
                server.client()?.ok(&["SAVE"])?;
            }
            fs::create_dir(servers.older_disk(index))?;
            copy_data(&disk(server), &servers.older_disk(index))?;
        }
        Ok(servers)
    }

    fn older_disk(&self, index: usize) -> PathBuf {
        self.folder.path().join(format!("older-{index}"))
    }

    fn write_everywhere(&self, request: &[&str], key: &str) -> anyhow::Result<()> {
        self.set.servers[0].client()?.ok(request)?;
        Wait::new("the key on all servers").until(|| -> anyhow::Result<()> {
            for server in &self.set.servers {
                ensure!(server.client()?.ok(&["GET", key])?.text().is_some(), "{} lacks it", server.address());
            }
            Ok(())
        })
    }

    /// Writes the key 4. It expires at this time since 1970.
    pub(super) fn write_last_key(&self, expiry: Option<Duration>) -> anyhow::Result<()> {
        match expiry {
            Some(time) => self.write_everywhere(&["SET", "4", "1", "PXAT", &time.as_millis().to_string()], "4"),
            None => self.write_everywhere(&["SET", "4", "1"], "4"),
        }
    }

    /// A server that is down or no master takes no write. The end of the story shows that.
    pub(super) fn write(&self, master: usize, request: &[&str]) {
        let _ = self.set.servers[master].client().and_then(|mut client| client.call(request));
    }

    pub(super) fn delete_next_key(&mut self, master: usize) {
        self.deletions += 1;
        self.write(master, &["DEL", &self.deletions.to_string()]);
    }

    pub(super) fn start_with_other_disk(&mut self, index: usize, is_older: bool) -> anyhow::Result<()> {
        let disk = disk(&self.set.servers[index]);
        for path in DATA.iter().map(|name| disk.join(name)).filter(|path| path.exists()) {
            if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
        }
        if is_older {
            copy_data(&self.older_disk(index), &disk)?;
        }
        self.set.servers[index].restart()
    }

    /// Cuts all links of this server. `None` allows all links.
    pub(super) fn isolate(&self, isolated: Option<usize>) -> anyhow::Result<()> {
        write_users(self.folder.path(), self.set.servers.len(), isolated)?;
        for (index, server) in self.set.servers.iter().enumerate().filter(|(_, server)| server.pid().is_some()) {
            // Both coordinators close a server's clients when they change its role.
            Wait::new("the new rights").until(|| self.set_rights(index, server, isolated))?;
        }
        Ok(())
    }

    /// ACL LOAD would close the other links too.
    fn set_rights(&self, index: usize, server: &Server, isolated: Option<usize>) -> anyhow::Result<()> {
        let mut client = server.client()?;
        for other in 0..=self.set.servers.len() {
            let user = format!("s{other}");
            client.ok(&["ACL", "SETUSER", &user, access(index, other, isolated)])?;
            if access(index, other, isolated) == "off" {
                client.ok(&["CLIENT", "KILL", "USER", &user])?;
            }
        }
        Ok(())
    }

    /// It announces a port at which nothing listens.
    pub(super) fn start_outside_replica(&mut self) -> anyhow::Result<()> {
        let port = self.set.servers[0].port();
        let user = self.set.servers.len();
        let lines = format!("replicaof 127.0.0.1 {port}\nmasteruser s{user}\nmasterauth secret\nrepl-timeout 7200");
        self.outside = Some(Server::start_at(&self.program, Addresses::different(), &[lines])?);
        Ok(())
    }

    /// The keys of a server, if it is a master.
    pub(super) fn keys(&self, index: usize) -> anyhow::Result<Option<Vec<u64>>> {
        let server = &self.set.servers[index];
        if server.info("role")? != "master" {
            return Ok(None);
        }
        let reply = server.client()?.ok(&["KEYS", "*"])?;
        let keys = reply.list().iter().map(|key| key.text().and_then(|text| text.parse().ok()).context("invalid key"));
        let mut keys = keys.collect::<anyhow::Result<Vec<u64>>>()?;
        keys.sort_unstable();
        Ok(Some(keys))
    }
}

fn disk(server: &Server) -> PathBuf {
    server.configuration().with_file_name("")
}

fn copy_data(from: &Path, to: &Path) -> anyhow::Result<()> {
    for path in DATA.iter().map(|name| from.join(name)).filter(|path| path.exists()) {
        output_of(Command::new("cp").arg("-r").arg(path).arg(to), "")?;
    }
    Ok(())
}

fn access(master: usize, replica: usize, isolated: Option<usize>) -> &'static str {
    if isolated == Some(master) || isolated == Some(replica) { "off" } else { "on" }
}

/// The last user is that of the outside replica.
fn write_users(folder: &Path, servers: usize, isolated: Option<usize>) -> anyhow::Result<()> {
    for index in 0..servers {
        let user = |other| format!("user s{other} {} >secret ~* &* +@all\n", access(index, other, isolated));
        let users: String = (0..=servers).map(user).collect();
        fs::write(folder.join(format!("users-{index}")), format!("user default on nopass ~* &* +@all\n{users}"))?;
    }
    Ok(())
}
