//! `conclave config init`: writes the files, certificates and first passwords of a secure cluster. Each protocol describes its part, so it
//! knows none by name.

pub(crate) mod certificates;
mod instance;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::{DirBuilder, OpenOptions};
use std::io::Write as _;
use std::net::Ipv6Addr;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use admin::shell_word;
use anyhow::{Context as _, ensure};
use frontend::FrontEnd;
use frontend::access::Setup;
use settings::translation::{host_of, is_any, is_loopback};

use self::certificates::{Authority, Pair};
use self::instance::Instance;
use super::{ADMIN, PEER, Port, ports, written};
use crate::protocols::{FRONT_ENDS, named};
use crate::terminal::{self, printable};

/// The name of the members' authority, and of the folders that no member gets.
const MEMBERS: &str = "members";
const CLIENTS: &str = "clients";
const AUTHORITIES: &str = "authorities";

/// The console takes passwords only by TLS, which needs a port of its own.
const CONSOLE_PORT: u16 = 7282;

const INSTALL: &str = r#"set -eu
umask 027
[ -d "$folder" ] || install -d -g conclave -m 0750 "$folder"
cd "$folder"
if [ -e conclave.toml ]; then
    echo "$folder/conclave.toml exists: remove it first, unless this machine is a member already" >&2
    exit 1
fi
put() {
    printf %s "$2" > "$1"
    chown root:conclave "$1"
}
"#;
const START: &str = "conclave config check --config conclave.toml\nsystemctl enable --now";
const WAIT: &str = r#"for _ in $(seq 120); do
    if conclave health --config conclave.toml > /dev/null 2>&1; then exit 0; fi
    sleep 1
done
conclave health --config conclave.toml
"#;

/// Writes the files of a new cluster.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Host name or IP address of each member, as other members and clients reach it. Their names are m1, m2 and so on
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', required = true)]
    hosts: Vec<String>,
    /// Protocols to serve, or `all`
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', required = true)]
    protocols: Vec<String>,
    /// Name of the cluster [default: that of --instance, or main]
    #[arg(long, value_name = "NAME")]
    ensemble: Option<String>,
    /// Name of the first operator
    #[arg(long, value_name = "NAME", default_value = "admin")]
    operator: String,
    /// Data folder on each machine [default: /var/lib/conclave, or /var/lib/conclave-NAME with --instance]
    #[arg(long, value_name = "DIR")]
    data: Option<String>,
    #[command(flatten)]
    instance: Instance,
    /// Folder for the files. It must be new or empty
    #[arg(long, value_name = "DIR", default_value = ".")]
    output: PathBuf,
}

impl Arguments {
    fn ensemble(&self) -> &str {
        self.ensemble.as_deref().or(self.instance.name.as_deref()).unwrap_or("main")
    }

    fn data(&self) -> String {
        self.data.clone().unwrap_or_else(|| self.instance.data_folder())
    }
}

/// The files by their paths, and the keys of the members.
#[derive(Default)]
struct Plan {
    files: BTreeMap<PathBuf, String>,
    /// The files that each member gets.
    common: BTreeMap<String, String>,
    keys: BTreeMap<String, String>,
}

/// Writes nothing unless the files of all members pass their check.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let hosts = hosts(&arguments.hosts)?;
    let protocols = protocols(&arguments.protocols)?;
    let output = &arguments.output;
    let is_empty = std::fs::read_dir(output).map_or(true, |mut entries| entries.next().is_none());
    ensure!(
        is_empty,
        "{} is not empty: choose a new folder with --output, so that no key is replaced",
        output.display()
    );
    let operator = &arguments.operator;
    let is_plain = |one: char| one.is_alphanumeric() || "-_.@".contains(one);
    ensure!(
        operator.starts_with(char::is_alphanumeric) && operator.chars().all(is_plain),
        "invalid --operator {operator:?}: use letters, digits and -_.@"
    );
    arguments.instance.check(&served(&protocols))?;
    arguments.instance.check_data(&arguments.data())?;

    let mut plan = Plan::default();
    let authority = plan.add_authority(MEMBERS, arguments.ensemble())?;
    plan.set("bootstrap.require_all", "true");
    plan.set("peers.tls_authorities", "members-ca.pem");
    plan.set("tls.certificate", "member.pem");
    plan.set("tls.key", "member.key");
    plan.set("admin.anonymous_role", "monitor");
    plan.set("admin.operators_file", "operators");
    plan.set("admin.readers_file", "readers");
    plan.set("console.single_login", "true");
    let account = format!("{operator}:{}\n", password()?);
    plan.files.insert(Path::new(CLIENTS).join("operator.credentials"), account.clone());
    plan.files.insert(Path::new(CLIENTS).join("members-ca.pem"), authority.own().certificate);
    plan.common.insert("operators".to_owned(), account);
    plan.common.insert("readers".to_owned(), "# One line `user:password` for each reader.\n".to_owned());
    for protocol in &protocols {
        plan.add_protocol(protocol, arguments.ensemble())?;
    }
    let mut warnings = BTreeSet::new();
    for (number, host) in (1..).zip(&hosts) {
        let name = format!("m{number}");
        plan.set("console.listen", &arguments.instance.address(host, CONSOLE_PORT));
        let file = Path::new(&name).join("conclave.toml");
        let text = plan.configuration(arguments, &name, &hosts, &protocols);
        warnings.extend(super::parse(&file, &text)?.warnings);
        plan.files.insert(file, text);
        plan.add_pair(&name, "member", authority.issue(&name, vec![host.trim_matches(['[', ']']).to_owned()])?);
        plan.files.extend(plan.common.iter().map(|(file, text)| (Path::new(&name).join(file), text.clone())));
        plan.files.insert(format!("{name}.sh").into(), plan.script(&arguments.instance, &name, number == hosts.len()));
    }
    plan.write(output)?;
    warnings.extend(arguments.instance.warning());
    for warning in warnings {
        terminal::print_line(&format!("warning: {warning}"));
    }
    terminal::print(&summary(output, &hosts, &arguments.instance));
    Ok(())
}

/// Each host in one spelling, so that the check of the files finds those that stand twice.
fn hosts(stated: &[String]) -> anyhow::Result<Vec<String>> {
    let host = |text: &String| {
        let host = host_of(&text.to_lowercase()).filter(|host| host.is_ascii() && !is_any(host));
        let host = host.with_context(|| {
            format!("invalid host {text:?} in --hosts: use a host name in ASCII or an IP address, without a port")
        })?;
        Ok(host.trim_matches(['[', ']']).parse::<Ipv6Addr>().map_or(host, |address| format!("[{address}]")))
    };
    let hosts: Vec<String> =
        stated.iter().filter(|text| !text.trim().is_empty()).map(host).collect::<anyhow::Result<_>>()?;
    if let Some(local) = hosts.iter().find(|host| is_loopback(host)) {
        ensure!(
            hosts.iter().all(|host| is_loopback(host)),
            "other machines cannot reach {local}: give --hosts the address at which they do"
        );
    }
    Ok(hosts)
}

/// In the order of the program's list.
fn protocols(stated: &[String]) -> anyhow::Result<Vec<&'static FrontEnd>> {
    let names: Vec<String> =
        stated.iter().map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect();
    names.iter().filter(|name| *name != "all").try_for_each(|name| named(name).map(drop))?;
    Ok(FRONT_ENDS
        .iter()
        .copied()
        .filter(|known| names.iter().any(|name| name == "all" || name == known.name))
        .collect())
}

/// The ports in the list of members.
fn served(protocols: &[&FrontEnd]) -> Vec<Port> {
    let is_served = |name| [PEER, ADMIN].contains(&name) || protocols.iter().any(|protocol| protocol.name == name);
    ports().filter(|port| is_served(port.name)).collect()
}

/// 192 random bits. Its characters need no quotes in a URL, a shell or a file of properties.
pub(crate) fn password() -> anyhow::Result<String> {
    let secret = frontend::credentials::secret().context("the system has no random numbers")?;
    Ok(secret[..24].iter().map(|byte| format!("{byte:02x}")).collect())
}

impl Plan {
    fn set(&mut self, key: &str, value: &str) {
        self.keys.insert(key.to_owned(), value.to_owned());
    }

    fn add_pair(&mut self, folder: &str, name: &str, pair: Pair) {
        self.files.insert(Path::new(folder).join(format!("{name}.pem")), pair.certificate);
        self.files.insert(Path::new(folder).join(format!("{name}.key")), pair.key);
    }

    /// The members get its certificate, and never its key.
    fn add_authority(&mut self, name: &str, ensemble: &str) -> anyhow::Result<Authority> {
        let authority = Authority::new(&format!("{name} of {ensemble}"))?;
        self.common.insert(format!("{name}-ca.pem"), authority.own().certificate);
        self.add_pair(AUTHORITIES, &format!("{name}-ca"), authority.own());
        Ok(authority)
    }

    fn add_protocol(&mut self, protocol: &FrontEnd, ensemble: &str) -> anyhow::Result<()> {
        let name = protocol.name;
        for setup in protocol.access.setup {
            let (key, file, text) = match *setup {
                Setup::Value(key, value) => {
                    self.set(&format!("{name}.{key}"), value);
                    continue;
                }
                Setup::Certificates(clients) => {
                    let authority = self.add_authority(name, ensemble)?;
                    self.set(&format!("{name}.tls_client_authorities"), &format!("{name}-ca.pem"));
                    for client in clients {
                        self.add_pair(CLIENTS, &format!("{name}-{client}"), authority.issue(client, Vec::new())?);
                    }
                    continue;
                }
                Setup::Password(key) => (key, format!("{name}.password"), password()? + "\n"),
                Setup::Users(key, users) => {
                    let lines = users.iter().map(|user| Ok(format!("{user}:{}\n", password()?)));
                    (key, format!("{name}.users"), lines.collect::<anyhow::Result<_>>()?)
                }
            };
            self.set(&format!("{name}.{key}"), &file);
            self.files.insert(Path::new(CLIENTS).join(&file), text.clone());
            self.common.insert(file, text);
        }
        Ok(())
    }

    fn configuration(&self, arguments: &Arguments, member: &str, hosts: &[String], protocols: &[&FrontEnd]) -> String {
        let [ensemble, data] = [arguments.ensemble().to_owned(), arguments.data()].map(toml::Value::String);
        let mut text = format!("ensemble = {ensemble}\nmember = \"{member}\"\ndata = {data}\n");
        // Writing to a string does not fail.
        for (id, host) in (1..).zip(hosts) {
            let _ = write!(text, "\n[[members]]\nid = {id}\nname = \"m{id}\"\n");
            for port in served(protocols) {
                let _ = writeln!(text, "{} = \"{}\"", port.name, arguments.instance.address(host, port.standard()));
            }
        }
        for (section, lines) in written(&self.keys).sections {
            let _ = write!(text, "\n[{section}]\n{lines}");
        }
        text
    }

    /// A script that installs the files of a member beside the Debian package, and starts it. The last member completes the cluster.
    fn script(&self, instance: &Instance, member: &str, is_last: bool) -> String {
        let files = self
            .files
            .iter()
            .filter_map(|(path, text)| Some((path.strip_prefix(member).ok()?.display(), shell_word(text))));
        let files: String = files.map(|(name, text)| format!("put {name} {text}\n")).collect();
        let wait = if is_last { WAIT } else { "" };
        let folder = instance.configuration_folder();
        let unit = instance.unit();
        format!(
            "# Installs and starts the member {member}. Run it as root.\nfolder={folder}\n{INSTALL}{files}{START} {unit}\n{wait}"
        )
    }

    /// Only the user can read the files.
    fn write(&self, output: &Path) -> anyhow::Result<()> {
        for (file, text) in &self.files {
            let path = output.join(file);
            let write = || {
                DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(output))?;
                OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?.write_all(text.as_bytes())
            };
            write().with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(())
    }
}

fn summary(output: &Path, hosts: &[String], instance: &Instance) -> String {
    let consoles: Vec<String> =
        hosts.iter().map(|host| format!("https://{}/", instance.address(host, CONSOLE_PORT))).collect();
    let folder = |name: &str| printable(&output.join(name).display().to_string());
    let members = (1..).zip(hosts).map(|(id, host)| {
        format!("  ssh root@{} sh < {}\n", host.trim_matches(['[', ']']), shell_word(&folder(&format!("m{id}.sh"))))
    });
    format!(
        "Install the Debian package on each machine, and run these commands in this order:\n{}\
         The folder beside each script has the same files, for other installations.\n\
         {}: the first passwords and certificates of clients and of the operator\n\
         {}: the keys that sign certificates. Keep them off the members\n\
         The console will be at {}.\n\
         docs/first-cluster.md has the next steps. Until then, each client certificate has all rights in its protocol.\n",
        members.collect::<String>(),
        folder(CLIENTS),
        folder(AUTHORITIES),
        consoles.join(", ")
    )
}
