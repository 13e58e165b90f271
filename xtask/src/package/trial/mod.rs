//! `cargo xtask package try`: the files of a release, used outside the checkout as a user would. All happens in namespaces with a
//! private copy of the system and a private network, so the machine stays as it is, and no process outlives the command.

mod cluster;
mod engines;
mod installed;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use clap::Args;
use serde_json::Value;

use super::program::{Architecture, COMPLETIONS};
use super::{CHART, CHECKSUMS, RELEASE, archive_name, debian, empty_folder, image, licences, output, read};
use crate::cargo::{self, WITH_S3};
use crate::long::must_succeed;
use crate::machine::require_packages;
use crate::pinned;
use crate::pinned::Tool;
use crate::screen::say;

/// The current folder in the namespaces. It is in memory.
const FOLDER: &str = "/run/trial";

#[derive(Args)]
pub(crate) struct Options {
    /// Try `cargo install --git` with the last commit of this repository instead
    #[arg(long)]
    git: bool,
    /// Pass `--debug` to `cargo install`, which then does not optimise
    #[arg(long, requires = "git")]
    debug: bool,
    /// This process has its own namespaces already, and tries the files in this folder
    #[arg(long, hide = true)]
    inside: Option<PathBuf>,
}

pub(super) fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    if let Some(files) = &options.inside {
        return inside(root, files, options.git);
    }
    ensure!(rustix::process::geteuid().is_root(), "the trials need root, for their namespaces");
    [Tool::Etcd, Tool::Redis, Tool::Utilities, Tool::ZooKeeper].iter().try_for_each(|tool| tool.install(root))?;
    if options.git {
        let folder = env::temp_dir().join(format!("conclave-install-{}", std::process::id()));
        fs::create_dir(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
        let outcome = install(root, &folder, options.debug).and_then(|()| in_namespaces(root, &folder, &["--git"]));
        fs::remove_dir_all(&folder)?;
        return outcome;
    }
    let release = root.join(RELEASE);
    ensure!(release.join(CHECKSUMS).exists(), "there is no package yet: run `cargo xtask package release`, or `deb`");
    require_packages(&["skopeo", "systemd", "umoci"])?;
    must_succeed(Command::new("sha256sum").args(["--check", "--strict", CHECKSUMS]).current_dir(&release))?;
    if release.join(CHART).exists() {
        chart(root, &release.join(CHART))?;
    }
    in_namespaces(root, &release, &[])
}

fn install(root: &Path, folder: &Path, debug: bool) -> anyhow::Result<()> {
    let commit = output(Command::new("git").args(["rev-parse", "HEAD"]).current_dir(root))?;
    let mut install = cargo::command();
    install.args(["install", "--locked", "--git", &format!("file://{}", root.display()), "--rev", commit.trim()]);
    install.args(WITH_S3).args(debug.then_some("--debug")).arg("--root").arg(folder).arg("conclave");
    must_succeed(install.current_dir(folder))
}

/// Helm 3 and 4 make the same objects from the archive as from the folder, which `cargo xtask chart` installs.
fn chart(root: &Path, archive: &Path) -> anyhow::Result<()> {
    for version in [3, 4] {
        let helm = pinned::helm(root, version)?.join("helm");
        let render = |chart: &Path| output(Command::new(&helm).args(["template", "conclave"]).arg(chart));
        ensure!(render(archive)? == render(&root.join("packaging/helm/conclave"))?, "{CHART} differs from its folder");
        say(&format!("{CHART} works with Helm {version}."));
    }
    Ok(())
}

/// Starts this program again, in namespaces of its own.
fn in_namespaces(root: &Path, files: &Path, arguments: &[&str]) -> anyhow::Result<()> {
    let mut unshare = Command::new("unshare");
    unshare
        .args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .env("PATH", pinned::search_path(root)?);
    must_succeed(unshare.arg(env::current_exe()?).args(["package", "try"]).args(arguments).arg("--inside").arg(files))
}

/// Tries one file in the current folder.
type Trial = fn(&Path, &Path, Architecture) -> anyhow::Result<()>;

/// All trials, as the first process of the namespaces.
fn inside(root: &Path, files: &Path, git: bool) -> anyhow::Result<()> {
    ensure!(std::process::id() == 1, "--inside would change this machine: leave it out");
    enter_private_system()?;
    if git {
        let example = read(root.join("packaging/conclave.toml"))?;
        cluster::of_program(&files.join("bin/conclave"), Architecture::NATIVE, &example)?;
        say("The program of `cargo install --git` works.");
        return Ok(());
    }
    let mut results = Vec::new();
    for architecture in Architecture::ALL {
        let trials: [(String, Trial); 3] = [
            (format!("{}.tar.gz", archive_name(architecture)), try_archive),
            (image::file_name(architecture), try_image),
            (debian::file_name("conclave", architecture), try_package),
        ];
        for (name, trial) in trials {
            if !files.join(&name).exists() {
                results.push(format!("{name} is not built."));
                continue;
            }
            say(&format!("Trying {name}"));
            let folder = Path::new(FOLDER).join("user");
            empty_folder(&folder)?;
            env::set_current_dir(&folder)?;
            fs::copy(files.join(&name), &name)?;
            trial(root, Path::new(&name), architecture).with_context(|| format!("{name} does not work"))?;
            let emulator = architecture.emulator().map(|emulator| format!(" under {emulator}"));
            results.push(format!("{name} works{}.", emulator.unwrap_or_default()));
        }
    }
    say(&results.join("\n"));
    Ok(())
}

/// Sends all changes of the system to [`FOLDER`]. All addresses of the example's network become local ones.
fn enter_private_system() -> anyhow::Result<()> {
    // This also hides a running systemd from the scripts of the package.
    shell(&format!("mount -t tmpfs -o mode=755 trial /run && mkdir {FOLDER}"))?;
    env::set_current_dir(FOLDER)?;
    // Where /usr is not merged, /lib is a folder of its own.
    for top in ["etc", "lib", "usr", "var"].into_iter().filter(|top| !Path::new("/").join(top).is_symlink()) {
        let layers = format!("lowerdir=/{top},upperdir={FOLDER}/{top},workdir={FOLDER}/{top}-work");
        shell(&format!("mkdir {top} {top}-work && mount -t overlay -o {layers} trial /{top}"))?;
    }
    // Slim images of Debian leave out the example and the manual page.
    shell("rm -f /etc/dpkg/dpkg.cfg.d/*")?;
    shell("echo 10.0.0.9 old.test >> /etc/hosts && ip link set lo up && ip address add 10.0.0.1/24 dev lo")
}

fn shell(commands: &str) -> anyhow::Result<()> {
    say(&format!("$ {commands}"));
    must_succeed(&mut script(commands))
}

/// A shell with the settings of the clients.
fn script(commands: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-euc", commands]).env("ETCDCTL_API", "3").env("ETCDCTL_COMMAND_TIMEOUT", "60s").env("no_proxy", "*");
    shell.env("CLIENT_JVMFLAGS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC");
    shell
}

fn must_have(folder: &Path, files: &[impl AsRef<Path>]) -> anyhow::Result<()> {
    for file in files.iter().map(|file| folder.join(file)) {
        ensure!(file.metadata().is_ok_and(|about| about.len() > 0), "{} is missing or empty", file.display());
    }
    Ok(())
}

fn try_archive(_: &Path, file: &Path, architecture: Architecture) -> anyhow::Result<()> {
    shell(&format!("tar --extract --file {}", file.display()))?;
    let folder = PathBuf::from(archive_name(architecture));
    must_have(&folder, &["LICENSE", licences::FILE])?;
    must_have(&folder.join("completions"), &COMPLETIONS.map(|(_, file)| file))?;
    cluster::of_program(&folder.join("conclave"), architecture, &read(folder.join("conclave.toml"))?)
}

/// Only a package of this machine's architecture can be installed. Another one is unpacked.
fn try_package(root: &Path, file: &Path, architecture: Architecture) -> anyhow::Result<()> {
    shell(&format!("test $(dpkg-deb --field {0} Architecture) = {architecture} && dpkg -x {0} files", file.display()))?;
    let files = [
        "bash-completion/completions/conclave.bash",
        "zsh/vendor-completions/_conclave",
        "fish/vendor_completions.d/conclave.fish",
        "man/man1/conclave.1.gz",
        &format!("doc/conclave/{}.gz", licences::FILE),
    ];
    must_have(Path::new("files/usr/share"), &files)?;
    if architecture == Architecture::NATIVE {
        return installed::run(root);
    }
    let example = read("files/usr/share/doc/conclave/examples/conclave.toml")?;
    cluster::of_program(Path::new("files/usr/bin/conclave"), architecture, &example)
}

/// Runs the image's command as its user, in its file system, which is read-only as in the chart. The emulator needs the libraries
/// of this machine, so a program of another architecture runs outside that file system.
fn try_image(root: &Path, file: &Path, architecture: Architecture) -> anyhow::Result<()> {
    let archive = format!("oci-archive:{}:{}", file.display(), image::NAME);
    shell(&format!("test $(skopeo inspect --format '{{{{.Architecture}}}}' {archive}) = {architecture}"))?;
    shell(&format!("skopeo copy --quiet {archive} oci:layout:image && umoci unpack --image layout:image bundle"))?;
    let files = Path::new("bundle/rootfs");
    must_have(&files.join("usr/share/doc/conclave"), &["LICENSE", licences::FILE])?;
    must_have(files, &["etc/ssl/certs/ca-certificates.crt"])?;
    let example = read(root.join("packaging/conclave.toml"))?;
    if architecture != Architecture::NATIVE {
        return cluster::of_program(&files.join("usr/local/bin/conclave"), architecture, &example);
    }
    engines::run(root)?;
    let bundle: Value = serde_json::from_str(&read("bundle/config.json")?)?;
    let process = &bundle["process"];
    let words = |key: &str| process[key].as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>();
    ensure!(process["user"]["uid"] != 0, "the image runs as root");
    let user = format!("--userspec={}:{}", process["user"]["uid"], process["user"]["gid"]);
    // A container gets these files from its runtime. The members find each other by name, as pods do.
    let hosts = "10.0.0.1 m1.test\n10.0.0.2 m2.test\n10.0.0.3 m3.test\n";
    fs::write(files.join("etc/hosts"), hosts)?;
    let example = example.replace("peer = \"10.0.0.", "peer = \"m").replace(":7271\"", ".test:7271\"");
    let mounts = "mount --bind $0 $0 && mount --bind $0/var/lib/conclave $0/var/lib/conclave && mount -t proc trial $0/proc \
                  && mount --rbind /dev $0/dev && mount -o remount,bind,ro $0 && exec env --ignore-environment \"$@\"";
    cluster::run(|member| {
        if !Path::new(member).exists() {
            shell(&format!("cp --archive bundle/rootfs {member} && mkdir {member}/dev {member}/proc"))?;
            fs::write(format!("{member}/etc/conclave/conclave.toml"), cluster::for_member(&example, member))?;
        }
        let mut start = Command::new("unshare");
        start.args(["--mount", "sh", "-euc", mounts, member]).args(words("env")).arg("CONCLAVE_LOG=warn");
        start.args(["/usr/sbin/chroot", &user, member]).args(words("args"));
        Ok(start)
    })
}
