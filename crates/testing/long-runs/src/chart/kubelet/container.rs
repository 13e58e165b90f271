//! Containers: a root folder with the image's programs and the pod's volumes, and commands that run in it as the pod's user.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::{Context as _, ensure};
use conclave_e2e::process::{self, output_of};
use rustix::process::Signal;
use serde_json::Value;

use super::inputs::{Variables, expand};
use crate::chart::api::{items, text};
use crate::faults::network::Host;

/// The parts of an image. It has this machine's libraries, but no shell.
#[derive(Default)]
pub(crate) struct Image {
    /// Files and folders of this machine, by their paths in the image.
    pub(crate) files: BTreeMap<&'static str, PathBuf>,
    pub(crate) entrypoint: Vec<String>,
    pub(crate) arguments: Vec<String>,
    pub(crate) variables: Variables,
    pub(crate) user: u64,
}

const FROM_THE_MACHINE: [&str; 4] = ["/usr/lib", "/usr/lib64", "/dev/null", "/dev/urandom"];

pub(super) struct Container {
    pub(super) root: PathBuf,
    pub(super) host: Host,
    pub(super) variables: Variables,
    /// The options of `chroot` that choose the user and the groups.
    pub(super) identity: [String; 2],
}

/// The user and the groups of a container, as options of `chroot`.
pub(super) fn identity(pod: &Value, spec: &Value, image: &Image) -> anyhow::Result<[String; 2]> {
    let shared = &pod["spec"]["securityContext"];
    let setting = |key: &str| spec["securityContext"].get(key).unwrap_or(&shared[key]);
    let (user, group) =
        (setting("runAsUser").as_u64().unwrap_or(image.user), setting("runAsGroup").as_u64().unwrap_or(0));
    ensure!(user != 0 || setting("runAsNonRoot") != true, "runAsNonRoot is set, but the image runs as root");
    Ok([format!("--userspec={user}:{group}"), format!("--groups={}", shared["fsGroup"].as_u64().unwrap_or(group))])
}

impl Container {
    /// Mounts the root folder. `names` has the hosts file, and `volumes` the folder of each volume and whether it is read-only.
    pub(super) fn mount(
        &self,
        spec: &Value,
        image: &Image,
        names: &Path,
        volumes: &BTreeMap<&str, (PathBuf, bool)>,
    ) -> anyhow::Result<()> {
        let root = &self.root;
        fs::create_dir_all(root.as_path())?;
        output_of(Command::new("mount").args(["-t", "tmpfs", "-o", "mode=755", "root"]).arg(root), "")?;
        ["etc", "proc"].iter().try_for_each(|folder| fs::create_dir(root.join(folder)))?;
        for (link, target) in [("lib", "usr/lib"), ("lib64", "usr/lib64"), ("etc/hosts", "/.names/hosts")] {
            symlink(target, root.join(link))?;
        }
        fs::write(root.join("etc/nsswitch.conf"), "hosts: files\n")?;
        fs::write(root.join("etc/host.conf"), "multi on\n")?;
        self.bind(names, "/.names", true)?;
        for path in FROM_THE_MACHINE.into_iter().filter(|path| Path::new(path).exists()) {
            self.bind(Path::new(path), path, true)?;
        }
        image.files.iter().try_for_each(|(path, source)| self.bind(source, path, true))?;
        let mut mounts: Vec<&Value> = items(&spec["volumeMounts"]).iter().collect();
        mounts.sort_by_key(|mount| text(&mount["mountPath"]).len());
        for mount in mounts {
            let (folder, is_read_only) =
                volumes.get(text(&mount["name"])).context("the API server checks the names of volumes")?;
            let source = mount["subPath"].as_str().map_or_else(|| folder.clone(), |part| folder.join(part));
            self.bind(&source, text(&mount["mountPath"]), *is_read_only || mount["readOnly"] == true)?;
        }
        if spec["securityContext"]["readOnlyRootFilesystem"] == true {
            output_of(Command::new("mount").args(["-o", "remount,ro"]).arg(root), "")?;
        }
        Ok(())
    }

    fn bind(&self, source: &Path, path: &str, is_read_only: bool) -> anyhow::Result<()> {
        let target = self.root.join(path.trim_start_matches('/'));
        let folder = if source.is_dir() { &target } else { target.parent().context("a file has a folder")? };
        fs::create_dir_all(folder).with_context(|| format!("cannot create the mount point {path}"))?;
        if !target.exists() {
            fs::write(&target, "").with_context(|| format!("cannot create the mount point {path}"))?;
        }
        let options = if is_read_only { "bind,ro" } else { "bind" };
        output_of(Command::new("mount").args(["-o", options]).arg(source).arg(target), "").map(drop)
    }

    pub(super) fn unmount(&self) -> anyhow::Result<()> {
        output_of(Command::new("umount").arg("--lazy").arg(&self.root), "").map(drop)
    }

    /// A command whose further arguments run in the container, as the process with the number 1.
    pub(super) fn command(&self) -> Command {
        let mut command = self.host.command("unshare");
        command.args(["--pid", "--fork", &format!("--mount-proc={}/proc", self.root.display())]);
        command.args(["setpriv", "--no-new-privs", "env", "--ignore-environment", "PATH=/usr/local/bin"]);
        command.args(self.variables.iter().map(|(name, value)| format!("{name}={value}")));
        command.arg("/usr/sbin/chroot").args(&self.identity).arg(&self.root);
        command
    }

    /// Starts the container's own command. Its output is added to `log`.
    pub(super) fn start(&self, spec: &Value, image: &Image, log: &Path) -> anyhow::Result<Child> {
        let given = |key: &str| -> Vec<String> {
            items(&spec[key]).iter().map(|word| expand(text(word), &self.variables)).collect()
        };
        let words = match (given("command"), given("args")) {
            (command, arguments) if !command.is_empty() => [command, arguments],
            (_, arguments) if !arguments.is_empty() => [image.entrypoint.clone(), arguments],
            _ => [image.entrypoint.clone(), image.arguments.clone()],
        };
        let log = fs::File::options().create(true).append(true).open(log)?;
        Ok(self
            .command()
            .args(words.concat())
            .stdin(std::process::Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?)
    }
}

/// Sends a signal to the process of a container. Returns false if that has not started yet, or has exited.
pub(super) fn signal(child: &Child, signal: Signal) -> bool {
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", child.id())).unwrap_or_default();
    children.trim().parse().is_ok_and(|number| process::send(number, signal).is_ok())
}
