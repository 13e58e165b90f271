//! Installs the real clients and servers of all protocols, and the tools that build our test programs.
//! All but the Debian packages lie below `target/`.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

use super::step::{self, Step};
use crate::screen::say;

/// A Debian package, what the tests need it for, and the files below `/usr` or `/usr/local` by which it is known to be there.
struct Package {
    name: &'static str,
    reason: &'static str,
    files: &'static [&'static str],
}

const PACKAGES: [Package; 25] = [
    Package { name: "etcd-client", reason: "etcdctl", files: &["bin/etcdctl"] },
    Package { name: "etcd-server", reason: "the flags of the real etcd", files: &["bin/etcd"] },
    Package { name: "zookeeper", reason: "zkCli.sh", files: &["share/zookeeper/bin/zkCli.sh"] },
    Package { name: "zookeeper-bin", reason: "the C client", files: &["lib/zookeeper/bin/cli_mt"] },
    Package {
        name: "libcurator-recipes-java",
        reason: "Curator's recipes",
        files: &["share/java/curator-recipes.jar"],
    },
    Package {
        name: "libcurator-discovery-java",
        reason: "Curator's service discovery",
        files: &["share/java/curator-x-discovery.jar"],
    },
    Package { name: "default-jdk-headless", reason: "the program that uses Curator", files: &["bin/javac"] },
    Package { name: "protobuf-compiler", reason: "building the etcd client of the tests", files: &["bin/protoc"] },
    Package {
        name: "libprotobuf-dev",
        reason: "building the etcd client of the tests",
        files: &["include/google/protobuf/any.proto"],
    },
    Package { name: "maven", reason: "the jars of Kafka and RocketMQ", files: &["bin/mvn"] },
    Package { name: "haproxy", reason: "its checks of members", files: &["sbin/haproxy"] },
    Package { name: "redis-server", reason: "the failovers of Sentinel", files: &["bin/redis-server"] },
    Package { name: "postgresql-15", reason: "the example of placement", files: &["lib/postgresql/15/bin/postgres"] },
    Package { name: "util-linux", reason: "setpriv, for the example of placement", files: &["bin/setpriv"] },
    Package { name: "procps", reason: "pgrep, for a PostgreSQL that hangs", files: &["bin/pgrep"] },
    Package { name: "chromium", reason: "the tests of the console", files: &["bin/chromium"] },
    Package { name: "chromium-driver", reason: "the tests of the console", files: &["bin/chromedriver"] },
    Package {
        name: "fonts-noto-cjk",
        reason: "the console's Chinese pages",
        files: &["share/fonts/opentype/noto/NotoSansCJK-Regular.ttc"],
    },
    Package { name: "strace", reason: "a disk that hangs", files: &["bin/strace"] },
    Package { name: "curl", reason: "the commands of the manual", files: &["bin/curl"] },
    Package { name: "openssl", reason: "the certificates of the manual", files: &["bin/openssl"] },
    Package { name: "iproute2", reason: "network namespaces", files: &["bin/ip"] },
    Package { name: "nftables", reason: "the cuts of the fault lab", files: &["sbin/nft"] },
    Package { name: "golang-go", reason: "the Go clients of both", files: &["bin/go"] },
    Package {
        name: "python3-venv",
        reason: "kazoo, etcd3 and etcd3gw",
        files: &["lib/python3*/ensurepip", "bin/python3"],
    },
];

/// What only `cargo xtask lint` needs.
const LINTERS: [Package; 2] = [
    Package { name: "shellcheck", reason: "the lints of shell scripts", files: &["bin/shellcheck"] },
    Package { name: "npm", reason: "ESLint", files: &["bin/npm"] },
];

/// What only `cargo xtask package` needs.
const PACKAGING: [Package; 14] = [
    Package {
        name: "systemd",
        reason: "the user of the package, and the check of its unit",
        files: &["bin/systemd-analyze"],
    },
    Package { name: "build-essential", reason: "dpkg-buildpackage", files: &["share/build-essential/list"] },
    Package { name: "debhelper", reason: "the Debian package", files: &["bin/dh"] },
    Package { name: "help2man", reason: "the manual page", files: &["bin/help2man"] },
    Package { name: "musl-tools", reason: "the C code of the static program", files: &["bin/musl-gcc"] },
    Package { name: "gcc-aarch64-linux-gnu", reason: "the program for arm64", files: &["bin/aarch64-linux-gnu-gcc"] },
    Package { name: "libc6-dev-arm64-cross", reason: "glibc for arm64", files: &["aarch64-linux-gnu/lib/libc.a"] },
    Package { name: "gcc-x86-64-linux-gnu", reason: "the program for amd64", files: &["bin/x86_64-linux-gnu-gcc"] },
    Package { name: "libc6-dev-amd64-cross", reason: "glibc for amd64", files: &["x86_64-linux-gnu/lib/libc.a"] },
    Package { name: "qemu-user", reason: "programs of another architecture", files: &["bin/qemu-aarch64"] },
    Package { name: "ca-certificates", reason: "the CAs in the image", files: &["share/ca-certificates/mozilla"] },
    Package { name: "umoci", reason: "the image", files: &["bin/umoci"] },
    Package { name: "skopeo", reason: "the trial of the image", files: &["bin/skopeo"] },
    Package { name: "redis-tools", reason: "redis-cli", files: &["bin/redis-cli"] },
];

/// The clients of ZooKeeper and etcd that most Python programs use; versions, so that a test fails for our reasons only.
/// The code that etcd3 brings wants the protobuf of its time, and its locks the tenacity of its time.
const PYTHON_PACKAGES: [&str; 6] =
    ["kazoo==2.10.0", "etcd3==0.12.0", "grpcio==1.85.1", "protobuf==3.20.3", "tenacity==6.3.1", "etcd3gw==2.7.0"];

/// The sources of etcd's Go client and of all that it is built from, and of ZooKeeper's, as Debian packages them. They are unpacked, not
/// installed: as packages they would bring a hundred others along that nothing here needs.
const GO_SOURCES: [&str; 18] = [
    "golang-etcd-server-dev",
    "golang-dbus-dev",
    "golang-github-coreos-go-semver-dev",
    "golang-github-coreos-go-systemd-dev",
    "golang-github-coreos-pkg-dev",
    "golang-github-gogo-protobuf-dev",
    "golang-github-golang-protobuf-1-3-dev",
    "golang-github-google-uuid-dev",
    "golang-github-samuel-go-zookeeper-dev",
    "golang-go.uber-atomic-dev",
    "golang-go.uber-multierr-dev",
    "golang-go.uber-zap-dev",
    "golang-golang-x-net-dev",
    "golang-golang-x-sys-dev",
    "golang-golang-x-text-dev",
    "golang-google-genproto-dev",
    "golang-google-grpc-dev",
    "golang-google-protobuf-dev",
];

/// Our programs that are built with them: folders of `crates/testing/e2e/scripts`.
const GO_PROGRAMS: [&str; 3] = ["concurrency", "recipes", "zookeeper"];

/// These programs mostly wait, and the compiler is much quicker without optimising and symbols.
const GO_UNOPTIMISED: &str = "-gcflags=all=-N -l -dwarf=false";

/// MIT's KDC with its libraries, and the modules that kazoo needs for Kerberos. They are unpacked: installing them starts a KDC.
const KERBEROS: [&str; 18] = [
    "krb5-admin-server",
    "krb5-kdc",
    "libcom-err2",
    "libev4",
    "libgssapi-krb5-2",
    "libgssrpc4",
    "libk5crypto3",
    "libkadm5srv-mit12",
    "libkdb5-10",
    "libkeyutils1",
    "libkrb5-3",
    "libkrb5support0",
    "libss2",
    "libverto-libev1",
    "libverto1",
    "python3-kerberos",
    "python3-pure-sasl",
    "python3-six",
];

/// What the tests and the programs beside them are built with.
pub(crate) const BUILT_WITH: [&str; 2] = ["protobuf-compiler", "libprotobuf-dev"];

/// Installs all Debian packages that are missing.
pub(super) async fn packages() -> anyhow::Result<()> {
    install(PACKAGES.iter().collect()).await
}

/// Installs those of these Debian packages that are missing.
///
/// # Panics
/// One of the names is not in the lists above.
pub(crate) async fn packages_named(names: &[&str]) -> anyhow::Result<()> {
    let known = || PACKAGES.iter().chain(&LINTERS).chain(&PACKAGING);
    let named = |name: &&str| known().find(|package| package.name == *name).expect("the lists have what is asked for");
    install(names.iter().map(named).collect()).await
}

/// The same outside a runtime.
pub(crate) fn need(names: &[&str]) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(packages_named(names))
}

async fn install(wanted: Vec<&Package>) -> anyhow::Result<()> {
    let missing: Vec<&Package> = wanted.into_iter().filter(|package| !package.is_there()).collect();
    if missing.is_empty() {
        say("  Debian packages: all there");
        return Ok(());
    }
    let names: Vec<&str> = missing.iter().map(|package| package.name).collect();
    for Package { name, reason, .. } in &missing {
        say(&format!("  {name} is missing ({reason})"));
    }
    ensure!(
        is_root() && Path::new("/usr/bin/apt-get").exists(),
        "these need root on Debian to be installed; by hand: apt-get install {}",
        names.join(" ")
    );
    must_succeed(apt(&["update", "-q"])).await?;
    must_succeed(apt(&["install", "-q", "-y", "--no-install-recommends"]).and(&names)).await
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

fn apt(arguments: &[&str]) -> Step {
    step::command(Path::new("apt-get"), arguments).with("DEBIAN_FRONTEND", "noninteractive")
}

impl Package {
    fn is_there(&self) -> bool {
        let below = |folder: &Path| self.files.iter().all(|file| exists(folder, file));
        below(Path::new("/usr")) || below(Path::new("/usr/local"))
    }
}

/// Whether a file lies in a folder; a `*` in its path stands for the rest of one name.
fn exists(folder: &Path, file: &str) -> bool {
    let Some((stem, rest)) = file.split_once('*') else { return folder.join(file).exists() };
    let stem = folder.join(stem);
    let (Some(parent), Some(beginning)) = (stem.parent(), stem.file_name().and_then(|name| name.to_str())) else {
        return false;
    };
    let Ok(entries) = std::fs::read_dir(parent) else { return false };
    entries.flatten().any(|entry| {
        let fits = entry.file_name().to_str().is_some_and(|name| name.starts_with(beginning));
        fits && entry.path().join(rest.trim_start_matches('/')).exists()
    })
}

/// A Python environment of our own with the pinned clients; the path of its interpreter.
pub(super) async fn python(root: &Path) -> anyhow::Result<PathBuf> {
    environment(&root.join("target").join("venv"), &PYTHON_PACKAGES).await
}

/// The same for the client of Nacos, which needs a newer protobuf than etcd3 takes.
pub(crate) async fn nacos_python(root: &Path) -> anyhow::Result<PathBuf> {
    environment(&root.join("target/clients/nacos-python"), &["nacos-sdk-python==3.2.0"]).await
}

async fn environment(folder: &Path, packages: &[&str]) -> anyhow::Result<PathBuf> {
    let python = folder.join("bin").join("python");
    let mark = Mark { file: folder.join("installed"), content: packages.join(" ") };
    if mark.stands() {
        say("  Python environment: there");
        return Ok(python);
    }
    say(&format!("  Python environment: making one with {}", mark.content));
    let folder = folder.to_str().context("the repository's path is not text")?;
    must_succeed(step::command(Path::new("python3"), &["-m", "venv", "--clear", folder])).await?;
    let pip = step::command(&python, &["-m", "pip", "install", "-q", "--disable-pip-version-check", "--no-compile"]);
    must_succeed(pip.and(packages)).await?;
    mark.set()?;
    Ok(python)
}

/// Unpacks Debian packages in a folder, without their dependencies and scripts.
pub(crate) async fn unpack(folder: &Path, names: &[&str]) -> anyhow::Result<()> {
    if is_root() {
        must_succeed(apt(&["update", "-q"])).await?;
    }
    let packages = folder.join("packages");
    std::fs::create_dir_all(&packages).with_context(|| format!("{} cannot be made", packages.display()))?;
    must_succeed_in(&packages, apt(&["download", "-q"]).and(names)).await?;
    let unpack = "for package in *.deb; do dpkg -x \"$package\" .. || exit 1; rm \"$package\"; done";
    must_succeed_in(&packages, step::command(Path::new("sh"), &["-c", unpack])).await
}

/// Unpacks [`KERBEROS`] in `target/kerberos`.
pub(super) async fn kerberos(root: &Path) -> anyhow::Result<()> {
    let folder = root.join("target").join("kerberos");
    let mark = Mark { file: folder.join("unpacked"), content: KERBEROS.join(" ") };
    if !mark.stands() {
        say("  Kerberos: unpacking it");
        unpack(&folder, &KERBEROS).await?;
    }
    mark.set()
}

/// A folder of our own with the sources of the Go clients, and our programs built with it; the folder with the programs.
pub(super) async fn go(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = root.join("target").join("go");
    let mark = Mark { file: folder.join("unpacked"), content: GO_SOURCES.join(" ") };
    if mark.stands() {
        say("  sources of the Go clients: there");
    } else {
        say("  sources of the Go clients: unpacking them");
        unpack(&folder, &GO_SOURCES).await?;
        mark.set()?;
    }
    let programs = folder.join("programs");
    for program in GO_PROGRAMS {
        let sources = root.join("crates/testing/e2e/scripts").join(program);
        let output = programs.join(program);
        let build = step::command(
            Path::new("go"),
            &["build", GO_UNOPTIMISED, "-ldflags=-s -w", "-o", output.to_str().context("a path that is no text")?],
        );
        // Nothing but what lies in that folder: no modules, no network, no C compiler.
        let build = build.with("GOPATH", folder.join("usr/share/gocode")).with("GOCACHE", folder.join("cache"));
        must_succeed_in(
            &sources,
            build.with("GOGC", "400").with("GO111MODULE", "off").with("CGO_ENABLED", "0").with("GOFLAGS", ""),
        )
        .await?;
    }
    Ok(programs)
}

/// A file by which something made is known to be complete, and made of what is wanted now.
pub(crate) struct Mark {
    pub(crate) file: PathBuf,
    pub(crate) content: String,
}

impl Mark {
    pub(crate) fn stands(&self) -> bool {
        std::fs::read_to_string(&self.file).is_ok_and(|content| content == self.content)
    }

    pub(crate) fn set(&self) -> anyhow::Result<()> {
        std::fs::write(&self.file, &self.content).with_context(|| format!("{} cannot be written", self.file.display()))
    }
}

async fn must_succeed(step: Step) -> anyhow::Result<()> {
    must_succeed_in(Path::new("/"), step).await
}

async fn must_succeed_in(folder: &Path, step: Step) -> anyhow::Result<()> {
    let count = step.run(folder).await?;
    ensure!(count.failed == 0, "{} failed", step.shown());
    Ok(())
}
