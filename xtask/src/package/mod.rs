//! `cargo xtask package NAME`: the files that users install, made from the static program and the files of `packaging/`. The archives
//! have the date of the program's last commit and no owner of this machine, so the same program gives the same archives.

mod debian;
mod image;
mod licences;
mod program;
mod training;
mod trial;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};

pub(crate) use self::program::NAME_LOOKUP;
use self::program::{Architecture, Program};
use crate::cargo::WITH_S3;
use crate::long::must_succeed;
use crate::old_server;
use crate::screen::say;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The folder for all steps, from the repository's root.
const WORK: &str = "target/package";
/// The folder with the finished files.
pub(crate) const RELEASE: &str = "target/package/release";
/// The program in the packages for this machine.
pub(crate) const PROGRAM: &str = "target/package/conclave";
const CHART: &str = concat!("conclave-", env!("CARGO_PKG_VERSION"), ".tgz");
const CHECKSUMS: &str = "SHA256SUMS";

/// The files from which the program is built, as git's pathspecs. The program contains its date, so another date means another build.
const SOURCES: [&str; 8] = [
    "Cargo.toml",
    "Cargo.lock",
    "crates",
    NAME_LOOKUP,
    ":!crates/protocols/example-protocol",
    ":!crates/testing",
    ":!*/tests/*",
    ":!*.md",
];

/// The ways to install the program.
#[derive(Subcommand)]
pub(crate) enum Package {
    /// Build all files of a release for one architecture, with the Helm chart and checksums, in `target/package/release`
    Release(Choice),
    /// Train an instrumented program, and keep its counts for the next packages
    Train,
    /// Build an archive with a static program for every Linux
    Static(Choice),
    /// Build a Debian package with the static program
    Deb(Choice),
    /// Build an OCI image with the static program, as an archive; needs no daemon
    Image(Choice),
    /// Verify the checksums, then start a cluster from each file that was built, and use it with real clients; needs root
    Try(trial::Options),
    /// Install the program by `cargo install`
    Install {
        /// Folder that gets `bin/conclave`; by default that of Cargo
        #[arg(long, value_name = "FOLDER")]
        root: Option<PathBuf>,
    },
}

#[derive(Args)]
pub(crate) struct Choice {
    /// The architecture; by default that of this machine
    #[arg(long = "arch", value_name = "ARCH", value_enum, default_value_t = Architecture::NATIVE)]
    architecture: Architecture,
    /// Build without profile-guided optimisation; the program is slower
    #[arg(long)]
    without_training: bool,
}

/// Makes files in [`RELEASE`] from a program.
type Packer = fn(&Staging, &Program) -> anyhow::Result<()>;

pub(crate) fn run(root: &Path, package: &Package) -> anyhow::Result<ExitCode> {
    match package {
        Package::Release(choice) => release(&Staging::new(root)?, choice)?,
        Package::Train => program::train(&Staging::new(root)?)?,
        Package::Static(choice) => one(&Staging::new(root)?, choice, archive)?,
        Package::Deb(choice) => one(&Staging::new(root)?, choice, debian::pack)?,
        Package::Image(choice) => one(&Staging::new(root)?, choice, image::pack)?,
        Package::Try(options) => trial::run(root, options)?,
        Package::Install { root: target } => install(root, target.as_deref())?,
    }
    Ok(ExitCode::SUCCESS)
}

fn release(staging: &Staging, choice: &Choice) -> anyhow::Result<()> {
    let program = program::build(staging, choice)?;
    empty_folder(&staging.root.join(RELEASE))?;
    for pack in [archive, debian::pack, image::pack] {
        pack(staging, &program)?;
    }
    chart(staging)?;
    finish(&staging.root.join(RELEASE))
}

fn one(staging: &Staging, choice: &Choice, pack: Packer) -> anyhow::Result<()> {
    pack(staging, &program::build(staging, choice)?)?;
    finish(&staging.root.join(RELEASE))
}

/// `cargo xtask package deb`.
pub(crate) fn build_debian(root: &Path) -> anyhow::Result<()> {
    one(&Staging::new(root)?, &Choice { architecture: Architecture::NATIVE, without_training: false }, debian::pack)
}

/// The path of the Debian package for this machine.
pub(crate) fn debian_file(root: &Path) -> PathBuf {
    root.join(RELEASE).join(debian::file_name("conclave", Architecture::NATIVE))
}

/// A folder with the packaging of this tree or of a commit. Packages that are made there never mix with those of a release.
pub(crate) fn trial_source(root: &Path, commit: Option<&str>) -> anyhow::Result<PathBuf> {
    let staging = Staging::new(root)?;
    let source = staging.folder(&format!("trial-{}", commit.unwrap_or("tree")))?.join("source");
    match commit {
        Some(commit) => old_server::unpack(root, commit, &source)?,
        None => staging.copy(&["packaging", "CHANGELOG.md"], &source)?,
    }
    Ok(source)
}

/// Makes a Debian package of this server in a [`trial_source`], and returns its path.
pub(crate) fn debian_of(source: &Path, server: &Path) -> anyhow::Result<PathBuf> {
    let staging = Staging::new(source)?;
    debian::pack(&staging, &program::given(&staging, server)?)?;
    Ok(debian_file(source))
}

/// The repository, and the date of all files that are made from it.
struct Staging<'a> {
    root: &'a Path,
    unix_seconds: u64,
}

impl<'a> Staging<'a> {
    fn new(root: &'a Path) -> anyhow::Result<Self> {
        fs::create_dir_all(root.join(RELEASE)).with_context(|| format!("cannot make {RELEASE}"))?;
        let unix_seconds = match std::env::var("SOURCE_DATE_EPOCH") {
            Ok(text) => text.parse().with_context(|| format!("SOURCE_DATE_EPOCH={text} is no number of seconds"))?,
            Err(_) if root.join(".git").exists() => {
                output(Command::new("git").args(["log", "-1", "--format=%at", "--"]).args(SOURCES).current_dir(root))?
                    .trim()
                    .parse()?
            }
            Err(_) => SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs(),
        };
        Ok(Self { root, unix_seconds })
    }

    /// The date as an option of `date` formats it.
    fn date(&self, format: &str) -> anyhow::Result<String> {
        let date = output(Command::new("date").args(["--utc", format, &format!("--date=@{}", self.unix_seconds)]))?;
        Ok(date.trim().to_owned())
    }

    /// An empty folder for one step.
    fn folder(&self, name: &str) -> anyhow::Result<PathBuf> {
        let folder = self.root.join(WORK).join(name);
        empty_folder(&folder)?;
        Ok(folder)
    }

    /// The path of a finished file.
    fn finished(&self, name: &str) -> PathBuf {
        self.root.join(RELEASE).join(name)
    }

    /// Copies files and folders of the repository, or those with absolute paths.
    fn copy(&self, files: &[impl AsRef<Path>], to: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(to).with_context(|| format!("cannot make {}", to.display()))?;
        let files = files.iter().map(|file| self.root.join(file));
        must_succeed(Command::new("cp").args(["--recursive", "--force"]).args(files).arg(to))
    }

    /// GNU tar in a folder. The order, dates, owners and modes of its files do not depend on this machine. Later options win.
    fn tar(&self, folder: &Path, archive: &Path) -> Command {
        let mut tar = Command::new("tar");
        tar.args([
            "--format=gnu",
            "--sort=name",
            "--numeric-owner",
            "--owner=0",
            "--group=0",
            "--mode=u=rwX,go=rX,a-s",
        ]);
        tar.arg(format!("--mtime=@{}", self.unix_seconds)).arg("--file").arg(archive).current_dir(folder);
        tar
    }
}

/// The name of the archive with the static program without `.tar.gz`, and of the folder in it.
fn archive_name(architecture: Architecture) -> String {
    format!("conclave-{VERSION}-linux-{architecture}")
}

fn archive(staging: &Staging, program: &Program) -> anyhow::Result<()> {
    let folder = staging.folder("archive")?;
    let name = archive_name(program.architecture);
    let inside = folder.join(&name);
    staging.copy(&["conclave", "completions", licences::FILE].map(|file| program.folder.join(file)), &inside)?;
    let files = ["LICENSE", "packaging/conclave.toml", "packaging/conclave.service", "packaging/conclave@.service"];
    staging.copy(&files, &inside)?;
    must_succeed(staging.tar(&folder, &staging.finished(&format!("{name}.tar.gz"))).args(["--create", "--gzip", &name]))
}

/// `helm package` would give the files the present time.
fn chart(staging: &Staging) -> anyhow::Result<()> {
    let folder = staging.folder("chart")?;
    staging.copy(&["packaging/helm/conclave"], &folder)?;
    staging.copy(&["LICENSE"], &folder.join("conclave"))?;
    must_succeed(staging.tar(&folder, &staging.finished(CHART)).args(["--create", "--gzip", "conclave"]))
}

/// Writes the checksums of this version's files in a folder.
fn checksums(folder: &Path) -> anyhow::Result<()> {
    let files = files_in(folder)?;
    let names = files.iter().filter_map(|file| file.file_name()?.to_str()).filter(|name| name.contains(VERSION));
    fs::write(folder.join(CHECKSUMS), output(Command::new("sha256sum").args(names).current_dir(folder))?)?;
    Ok(())
}

fn finish(folder: &Path) -> anyhow::Result<()> {
    checksums(folder)?;
    for file in files_in(folder)? {
        say(&format!("{:>10} bytes  {}", file.metadata()?.len(), file.display()));
    }
    Ok(())
}

fn install(root: &Path, target: Option<&Path>) -> anyhow::Result<()> {
    let mut install = Command::new("cargo");
    install.args(["install", "--locked", "--path"]).arg(root.join("crates/conclave")).args(WITH_S3);
    must_succeed(install.args(target.iter().flat_map(|target| [Path::new("--root"), target])))
}

fn empty_folder(folder: &Path) -> anyhow::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
    }
    fs::create_dir_all(folder).with_context(|| format!("cannot make {}", folder.display()))
}

/// The files and folders in a folder, sorted.
fn files_in(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}

fn read(file: impl AsRef<Path>) -> anyhow::Result<String> {
    let bytes = fs::read(&file).with_context(|| format!("cannot read {}", file.as_ref().display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The standard output of a command that must succeed.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    let [text, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    ensure!(output.status.success(), "{command:?} failed with {}: {text}{errors}", output.status);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::{CHART, CHECKSUMS, Command, RELEASE, Staging, chart, checksums, fs, output, read};

    #[test]
    fn a_commit_of_pages_or_tests_keeps_the_date_of_the_program() {
        let root = tempfile::tempdir().unwrap();
        let commit = |file: &str, seconds: u64| {
            let script = "git init && mkdir -p $(dirname $0) && touch $0 && git add $0 && git -c user.name=a -c user.email=a commit -m a";
            let date = format!("@{seconds} +0000");
            output(Command::new("sh").args(["-c", script, file]).env("GIT_AUTHOR_DATE", date).current_dir(&root))
                .unwrap();
            Staging::new(root.path()).unwrap().unix_seconds
        };
        assert_eq!(commit("crates/a/src/lib.rs", 1), 1);
        for file in ["docs/a.md", "crates/a/README.md", "crates/a/tests/a.rs", "crates/testing/a/src/lib.rs"] {
            assert_eq!(commit(file, 2), 1, "{file}");
        }
        assert_eq!(commit("Cargo.lock", 3), 3);
    }

    #[test]
    fn the_chart_has_no_date_owner_or_mode_of_the_checkout() {
        let sums = ["600", "664"].map(|mode| {
            let root = tempfile::tempdir().unwrap();
            let staging = Staging { root: root.path(), unix_seconds: 1_800_000_000 };
            let source = crate::root();
            let release = root.path().join(RELEASE);
            staging.copy(&[source.join("packaging"), source.join("LICENSE")], root.path()).unwrap();
            output(Command::new("chmod").args([mode, "LICENSE"]).current_dir(root.path())).unwrap();
            fs::create_dir_all(&release).unwrap();
            chart(&staging).unwrap();
            let mut list = Command::new("tar");
            let list =
                output(list.args(["--list", "--verbose", "--utc", "--file", CHART]).current_dir(&release)).unwrap();
            assert!(list.lines().all(|line| line.contains(" 0/0 ") && line.contains("2027-01-15")), "{list}");
            // Neither the file of an older version nor the checksums of the first run are listed.
            fs::write(release.join("conclave-0.0.1.tgz"), "").unwrap();
            (0..2).for_each(|_| checksums(&release).unwrap());
            read(release.join(CHECKSUMS)).unwrap()
        });
        assert_eq!(sums[0], sums[1]);
        assert_eq!(sums[0].split_whitespace().skip(1).collect::<Vec<_>>(), [CHART]);
    }
}
