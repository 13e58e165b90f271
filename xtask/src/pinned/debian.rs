//! Servers and clients from Debian 12's packages. They are unpacked, never installed: that needs no root, and starts no service.
//!
//! apt has lists and a cache of its own here. A pin names the upstream version, because Debian's mirrors keep only its latest build.
//! A program gets a launcher in `target/tools/bin`, which finds the unpacked libraries.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use super::{folder, install_once, locked};
use crate::long::must_succeed;
use crate::machine;

/// Packages that share a folder.
pub(crate) struct Packages {
    /// The name of the folder.
    name: &'static str,
    /// Arguments of apt: a name, and mostly a pattern of versions.
    packages: &'static [&'static str],
    /// Whether to unpack the dependencies that the machine lacks too.
    has_dependencies: bool,
    /// The paths of the programs that get a launcher.
    programs: &'static [&'static str],
}

const fn programs(
    name: &'static str,
    packages: &'static [&'static str],
    programs: &'static [&'static str],
) -> Packages {
    Packages { name, packages, has_dependencies: true, programs }
}

const fn files(name: &'static str, packages: &'static [&'static str]) -> Packages {
    Packages { name, packages, has_dependencies: false, programs: &[] }
}

pub(crate) const ETCD: Packages = Packages {
    has_dependencies: false,
    ..programs("etcd", &["etcd-client=3.4.23-*", "etcd-server=3.4.23-*"], &["usr/bin/etcdctl", "usr/bin/etcd"])
};

pub(crate) const REDIS: Packages = programs(
    "redis",
    &["redis-server=5:7.0.15-*", "redis-tools=5:7.0.15-*"],
    &["usr/bin/redis-server", "usr/bin/redis-cli"],
);

pub(crate) const HAPROXY: Packages = programs("haproxy", &["haproxy=2.6.*"], &["usr/sbin/haproxy"]);

pub(crate) const POSTGRESQL: Packages =
    programs("postgresql", &["postgresql-15", "postgresql-client-15", "libpq5"], &["usr/lib/postgresql/15/bin/psql"]);

/// Debian replaces Chromium with each upstream release, so it has no pin. The fonts are for the console's Chinese pages.
pub(crate) const CHROMIUM: Packages = programs(
    "chromium",
    &["chromium", "chromium-common", "chromium-driver", "fonts-noto-cjk"],
    &["usr/lib/chromium/chromium", "usr/bin/chromedriver"],
);

pub(crate) const SHELLCHECK: Packages = programs("shellcheck", &["shellcheck=0.9.*"], &["usr/bin/shellcheck"]);

pub(crate) const PROMETHEUS: Packages = files("prometheus", &["prometheus=2.42.*"]);

pub(crate) const DNSMASQ: Packages = programs("dnsmasq", &["dnsmasq-base=2.90-*"], &["usr/sbin/dnsmasq"]);

/// The machines of `cargo xtask operations` get these files. Further dependencies could bring systemd's own units.
pub(crate) const MACHINE: Packages = files(
    "machine",
    &[
        "libnss-myhostname",
        "needrestart=3.6-*",
        "libintl-perl",
        "libmodule-find-perl",
        "libmodule-scandeps-perl",
        "libproc-processtable-perl",
        "libsort-naturally-perl",
        "libterm-readkey-perl",
    ],
);

pub(crate) const CONTAINERD: Packages = files("containerd", &["containerd=1.6.*"]);

pub(crate) const CLICKHOUSE: Packages = programs(
    "clickhouse",
    &["clickhouse-server=18.16.*", "clickhouse-common=18.16.*"],
    &["usr/sbin/clickhouse-server"],
);

/// The command line of ZooKeeper's C client.
const ZOOKEEPER_C: Packages =
    programs("zookeeper-c", &["zookeeper-bin=3.8.0-*", "libzookeeper-mt2=3.8.0-*"], &["usr/lib/zookeeper/bin/cli_mt"]);

/// ZooKeeper and Curator with all their jars, also those that the machine has.
const ZOOKEEPER: Packages = files(
    "zookeeper",
    &[
        "zookeeper=3.8.0-*",
        "libzookeeper-java=3.8.0-*",
        "libcurator-client-java=5.4.0-*",
        "libcurator-discovery-java=5.4.0-*",
        "libcurator-framework-java=5.4.0-*",
        "libcurator-recipes-java=5.4.0-*",
        "libcommons-cli-java",
        "libcommons-io-java",
        "libdropwizard-metrics-java",
        "libguava-java",
        "libjackson2-annotations-java",
        "libjackson2-core-java",
        "libjackson2-databind-java",
        "libjctools-java",
        "libnetty-java",
        "libnetty-tcnative-java",
        "libslf4j-java",
        "libsnappy-java",
    ],
);

/// The class path of ZooKeeper. Its manifest names these jars only by their paths on an installed system.
const ZOOKEEPER_JARS: &str = "zookeeper zookeeper-jute commons-cli commons-io jackson-annotations jackson-core jackson-databind \
    jctools-core metrics-core netty-buffer netty-codec netty-common netty-handler netty-resolver netty-tcnative netty-transport \
    netty-transport-native-epoll netty-transport-native-unix-common slf4j-api snappy-java";

/// MIT's KDC with its libraries, and the modules that kazoo needs for Kerberos.
pub(crate) const KERBEROS: Packages = files(
    "kerberos",
    &[
        "krb5-admin-server=1.20.*",
        "krb5-kdc=1.20.*",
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
    ],
);

/// The sources of the Go clients of etcd and ZooKeeper, and of all that they are built from.
pub(super) const GO_SOURCES: Packages = files(
    "go",
    &[
        "golang-etcd-server-dev=3.4.23-*",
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
    ],
);

/// Common programs whose versions do not matter. Each is unpacked only if the machine lacks it.
const UTILITIES: [Packages; 7] = [
    programs("curl", &["curl"], &["usr/bin/curl"]),
    programs("ip", &["iproute2"], &["bin/ip"]),
    programs("jq", &["jq"], &["usr/bin/jq"]),
    programs("nft", &["nftables"], &["usr/sbin/nft"]),
    programs("openssl", &["openssl"], &["usr/bin/openssl"]),
    programs("pgrep", &["procps"], &["usr/bin/pgrep"]),
    programs("strace", &["strace"], &["usr/bin/strace"]),
];

/// The configuration of apt, after its folder. The hooks of the machine's own apt would write outside that folder.
const APT: &str = r#"
Debug::NoLocking "true";
APT::Sandbox::User "root";
APT::Install-Recommends "false";
Acquire::Languages "none";
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear Acquire::IndexTargets::deb::DEP-11;
#clear DPkg::Pre-Install-Pkgs;
#clear DPkg::Pre-Invoke;
#clear DPkg::Post-Invoke;
"#;

impl Packages {
    /// Unpacks the packages if they are missing, and returns their folder.
    pub(crate) fn unpack(&self, root: &Path) -> anyhow::Result<PathBuf> {
        let unpacked = folder(root).join("debian").join(self.name);
        extract(root, &unpacked, self.packages, self.has_dependencies)?;
        self.programs.iter().try_for_each(|program| write_launcher(root, self.name, program))?;
        Ok(unpacked)
    }
}

/// Unpacks these packages into a folder, unless it has them.
pub(super) fn extract(root: &Path, unpacked: &Path, packages: &[&str], has_dependencies: bool) -> anyhow::Result<()> {
    install_once(unpacked, &packages.join(" "), || {
        let archives = unpacked.join("archives");
        fs::create_dir_all(archives.join("partial"))?;
        download(root, &archives, packages, has_dependencies)
            .context("these packages are those of Debian 12: apt must have its sources")?;
        for entry in fs::read_dir(&archives)? {
            let archive = entry?.path();
            if archive.extension().is_some_and(|extension| extension == "deb") {
                must_succeed(Command::new("dpkg-deb").arg("--extract").arg(archive).arg(unpacked))?;
            }
        }
        Ok(fs::remove_dir_all(archives)?)
    })
}

fn download(root: &Path, archives: &Path, packages: &[&str], has_dependencies: bool) -> anyhow::Result<()> {
    let state = folder(root).join("debian/apt");
    let _lock = locked(&state)?;
    fs::create_dir_all(state.join("lists/partial"))?;
    let configuration = state.join("apt.conf");
    let folders = format!("Dir::State::lists {:?};\nDir::Cache {state:?};\nDir::Log {state:?};", state.join("lists"));
    let caches = "Dir::Cache::pkgcache \"pkgcache.bin\";\nDir::Cache::srcpkgcache \"\";";
    fs::write(&configuration, format!("{folders}\n{caches}\nDir::Cache::archives {archives:?};{APT}"))?;
    let apt = || {
        let mut apt = Command::new("apt-get");
        apt.args(["-qq", "--config-file"]).arg(&configuration).current_dir(archives);
        apt
    };
    must_succeed(apt().arg("update"))?;
    if has_dependencies {
        must_succeed(apt().args(["install", "--download-only", "--reinstall", "--allow-downgrades"]).args(packages))
    } else {
        must_succeed(apt().arg("download").args(packages))
    }
}

/// Writes the script `target/tools/bin/PROGRAM`. It is never rewritten in place, because a test may run it meanwhile.
/// Chromium needs PulseAudio, which has a folder of libraries of its own.
fn write_launcher(root: &Path, name: &str, program: &str) -> anyhow::Result<()> {
    let libraries = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
    let script = format!(
        "#!/bin/sh\nfolder=\"${{0%/*}}/../debian/{name}\"\n\
         LD_LIBRARY_PATH=\"$folder/usr/{libraries}:$folder/{libraries}:$folder/usr/{libraries}/pulseaudio\" exec \"$folder/{program}\" \"$@\"\n"
    );
    let launchers = folder(root).join("bin");
    let _lock = locked(&folder(root).join("debian"))?;
    let launcher = launchers.join(Path::new(program).file_name().context("a program has a name")?);
    if fs::read_to_string(&launcher).ok().as_ref() != Some(&script) {
        let draft = folder(root).join("debian/launcher");
        fs::create_dir_all(launchers)?;
        fs::write(&draft, script)?;
        fs::set_permissions(&draft, fs::Permissions::from_mode(0o755))?;
        fs::rename(draft, launcher)?;
    }
    Ok(())
}

/// Unpacks those of the [`UTILITIES`] that the machine lacks.
pub(crate) fn utilities(root: &Path) -> anyhow::Result<()> {
    UTILITIES
        .iter()
        .filter(|utility| !machine::has_program(utility.name))
        .try_for_each(|utility| utility.unpack(root).map(drop))
}

/// Unpacks ZooKeeper's server and clients. Its folder `jars` is the class path.
pub(crate) fn zookeeper(root: &Path) -> anyhow::Result<()> {
    ZOOKEEPER_C.unpack(root)?;
    let unpacked = ZOOKEEPER.unpack(root)?;
    let jars = unpacked.join("jars");
    install_once(&jars, ZOOKEEPER_JARS, || {
        for jar in ZOOKEEPER_JARS.split(' ').map(|name| format!("{name}.jar")) {
            symlink(Path::new("../usr/share/java").join(&jar), jars.join(&jar))?;
            anyhow::ensure!(jars.join(&jar).exists(), "no package has {jar}");
        }
        // zkCli.sh reads this file. The package has a link to `/etc` there.
        let environment = unpacked.join("usr/share/zookeeper/bin/zkEnv.sh");
        fs::remove_file(&environment)?;
        Ok(fs::write(environment, "JAVA=java\nCLASSPATH=\"$ZOOBINDIR/../../../../jars/*\"\n")?)
    })?;
    write_launcher(root, ZOOKEEPER.name, "usr/share/zookeeper/bin/zkCli.sh")
}
