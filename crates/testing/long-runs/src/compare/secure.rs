//! A secure cluster on loopback: the files of `conclave config init`, an audit log of all writes, and a continuous backup.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use conclave_e2e::process::output_of;
use conclave_e2e::{binary, free_addresses};
use test_kit::MemberProcess;

use super::etcd::endpoint::Logins;

const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];

/// The usual ports of etcd, the peers, the admin address and the console.
const PORTS: [&str; 4] = ["2379", "7271", "7281", "7282"];

const SETTINGS: [&str; 3] = ["audit.file=audit.log", "audit.level=writes", "backup.folder=backup"];

/// The folder of `conclave config init`. It is deleted when this is dropped.
pub(crate) struct SecureFiles(tempfile::TempDir);

impl SecureFiles {
    pub(crate) fn new() -> anyhow::Result<SecureFiles> {
        let folder = tempfile::tempdir()?;
        let mut init = Command::new(binary());
        init.args(["config", "init", "--protocols", "etcd", "--hosts", &HOSTS.join(",")]);
        output_of(init.arg("--output").arg(folder.path()), "")?;
        Ok(SecureFiles(folder))
    }

    pub(crate) fn logins(&self) -> anyhow::Result<Logins> {
        Logins::read(&self.0.path().join("clients"))
    }

    /// The folder of the member with this number, from 1 on. The first one has a certificate for 127.0.0.1.
    pub(crate) fn member(&self, number: usize) -> PathBuf {
        self.0.path().join(format!("m{number}"))
    }

    /// Starts the members on free ports, with further `KEY=VALUE` settings. Returns each with its address for etcd's clients.
    pub(crate) fn start(&self, program: &Path, settings: &[&str]) -> anyhow::Result<(Vec<String>, Vec<MemberProcess>)> {
        let ports = free_addresses::<4>().map(|address| address.replace("127.0.0.1:", ""));
        let mut added = String::new();
        for setting in SETTINGS.iter().chain(settings) {
            let (key, value) = setting.split_once('=').with_context(|| format!("{setting} has no value"))?;
            added += &format!("{key} = \"{value}\"\n");
        }

        let mut members = Vec::new();
        for number in 1..=HOSTS.len() {
            let file = self.member(number).join("conclave.toml");
            let mut text = added.clone() + &fs::read_to_string(&file)?.replace("/var/lib/conclave", "data");
            for (usual, free) in PORTS.iter().zip(&ports) {
                text = text.replace(&format!(":{usual}\""), &format!(":{free}\""));
            }
            fs::write(&file, text)?;
            members.push(MemberProcess::serve_as_written(&mut Command::new(program), &file));
        }
        Ok((HOSTS.map(|host| format!("{host}:{}", ports[0])).to_vec(), members))
    }
}
