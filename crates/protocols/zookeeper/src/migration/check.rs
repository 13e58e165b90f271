//! `conclave import check zookeeper`: the four-letter words of running servers, and their answer to a client without a login, as needs
//! of the new file. Changes no node.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use frontend::CommandError;
use frontend::definition::command::Surveyed;
use frontend::migration::survey::{OldServer, Survey, TIMEOUT, after_failover};
use settings::Section;
use tls::MaybeTls;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::error::Code;
use crate::serve::watch_memory::WATCHING_ADDRESSES;
use crate::serve::{AUTO, MEMORY_BYTES_PER_SESSION};
use crate::settings::{ZooKeeperOptions, ZooKeeperSettings};
use crate::watch::WATCHED_BYTES;

/// The words that the check needs, each with its subject.
const NEEDED_WORDS: [(&str, &str); 3] =
    [("mntr", "sizes, sessions and watches"), ("conf", "settings"), ("cons", "connections per address")];

/// Further cheap words that probes and monitors send.
const PROBE_WORDS: [&str; 3] = ["ruok", "stat", "isro"];

/// About the size of a node's row beside its path and its data.
const NODE_BYTES: u64 = 32;

/// Compare running ZooKeeper servers with the new file. It sends four-letter words, and opens one session at each server
#[derive(clap::Parser)]
#[command(name = "zookeeper")]
pub(crate) struct CheckArguments {
    /// Client addresses of all servers, as in a connection string
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    servers: Vec<String>,
    /// CA file (PEM) for server certificates. Enables TLS
    #[arg(long, value_name = "FILE")]
    cacert: Option<String>,
    /// Client certificate file (PEM)
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "key"])]
    cert: Option<String>,
    /// Private key file (PEM)
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<String>,
}

/// The answers of one server to the words that it allows.
struct Answers {
    address: String,
    words: BTreeMap<&'static str, String>,
}

impl Answers {
    async fn ask(&mut self, server: &OldServer, word: &'static str) {
        let answer = server.ask(word.as_bytes()).await.ok();
        let refusal = format!("{word} is not executed");
        self.words.extend(answer.filter(|answer| !answer.starts_with(&refusal)).map(|answer| (word, answer)));
    }

    fn lines(&self, word: &str) -> std::str::Lines<'_> {
        self.words.get(word).map_or("", String::as_str).lines()
    }

    /// The largest number in an answer whose name matches. With the metrics provider for Prometheus, `mntr` prints `1.5E7`.
    #[expect(clippy::cast_possible_truncation, reason = "the numbers are counts, and the cast saturates")]
    fn largest(&self, word: &str, matches: impl Fn(&str) -> bool) -> Option<u64> {
        let pairs = self.lines(word).filter_map(|line| line.rsplit_once(['\t', '=', ':']));
        let numbers = pairs.filter(|(name, _)| matches(name)).filter_map(|(_, value)| value.trim().parse::<f64>().ok());
        numbers.filter(|number| *number >= 0.0).map(|number| number as u64).max()
    }

    fn number(&self, word: &str, name: &str) -> Option<u64> {
        self.largest(word, |found| found == name)
    }

    fn watches(&self) -> u64 {
        self.number("mntr", "zk_watch_count").unwrap_or(0)
    }

    /// The client's host for each session ID.
    fn sessions(&self) -> BTreeMap<&str, &str> {
        let sessions = self.lines("cons").filter_map(|line| {
            let (client, rest) = line.split_once("sid=")?;
            Some((rest.split([',', ')']).next()?, client.split_once('/')?.1.rsplit_once(':')?.0))
        });
        sessions.collect()
    }

    /// The average watches of a client address. `wchc` has exact numbers, but the server applies no write while it sends them.
    fn watches_per_address(&self) -> u64 {
        let hosts: BTreeSet<&str> = self.sessions().into_values().collect();
        let count = if hosts.is_empty() { self.number("srvr", "Connections").unwrap_or(1) } else { hosts.len() as u64 };
        self.watches() / count.max(1)
    }
}

/// Asks all servers.
pub(crate) fn check(arguments: CheckArguments, section: &Section) -> Surveyed {
    let settings = section.values::<ZooKeeperSettings>().clone();
    Box::pin(async move { ask(&arguments, &settings).await })
}

/// Each server of a connection string once, with its port and without the chroot.
fn addresses(servers: &[String]) -> BTreeSet<String> {
    let hosts = servers.iter().map(|listed| listed.split('/').next().unwrap_or_default().trim());
    let with_port =
        |host: &str| if host.contains(':') && !host.ends_with(']') { host.to_owned() } else { format!("{host}:2181") };
    hosts.filter(|host| !host.is_empty()).map(with_port).collect()
}

async fn ask(arguments: &CheckArguments, settings: &ZooKeeperSettings) -> Result<Survey, CommandError> {
    let options = &settings.options;
    let addresses = addresses(&arguments.servers);
    let listed = addresses.len();
    if listed == 0 {
        return Err(CommandError::Configuration(
            "--servers is empty: list the client addresses of all servers".to_owned(),
        ));
    }

    let mut survey = Survey::default();
    survey.problems.extend(settings.lockout().map(str::to_owned));
    let mut all = Vec::new();
    for address in addresses {
        let identity = arguments.cert.as_deref().zip(arguments.key.as_deref());
        let server = OldServer::new(&address, arguments.cacert.as_deref(), identity)?;
        let status = server.ask(b"srvr").await.map_err(|error| {
            CommandError::Remote(format!(
                "cannot ask {address}: {error}. Name the client port of a running server. For TLS, add --cacert, --cert and --key"
            ))
        })?;

        let mut answers = Answers { address, words: BTreeMap::from([("srvr", status)]) };
        for (word, _) in NEEDED_WORDS {
            answers.ask(&server, word).await;
        }
        for word in PROBE_WORDS {
            answers.ask(&server, word).await;
        }

        survey.compare_tls(&server, b"srvr", "zookeeper", &options.listener).await;
        // A certificate is a login too, so it is shown only where the handshake demands it.
        let anonymous = OldServer::new(&server.address, arguments.cacert.as_deref(), None)?;
        let stranger = if anonymous.ask(b"srvr").await.is_ok() { &anonymous } else { &server };
        logins(stranger, options, &mut survey).await;

        gaps(&answers, listed, &mut survey);
        compare_server(&answers, options, &mut survey);
        all.push(answers);
    }

    compare_load(&all, options, &mut survey);
    compare_words(&all, options, &mut survey);
    Ok(survey)
}

/// No word shows a demand for logins, so a client without one tries to read. An unknown result is a problem too.
async fn logins(server: &OldServer, options: &ZooKeeperOptions, survey: &mut Survey) {
    if !options.required_schemes.is_empty() {
        return;
    }
    let address = &server.address;
    match timeout(TIMEOUT, demands_login(server)).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(false) => {}
        Ok(true) => {
            let reason = format!(
                "{address} demands a login. Take its enforce.auth.schemes, if it has any. SASL needs zookeeper.sasl_users or \
                 zookeeper.kerberos_keytab_file"
            );
            survey.need("zookeeper.required_schemes", None, "sasl", &reason);
        }
        Err(error) => survey.problems.push(format!(
            "{address} serves no client without a login: {error}. Check its quorum. If it demands logins, set zookeeper.required_schemes"
        )),
    }
}

async fn demands_login(server: &OldServer) -> io::Result<bool> {
    // The version, a zxid of 0, the timeout, a session ID of 0, and a password of 16 zeros.
    const CONNECT: [i32; 11] = [0, 0, 0, 30_000, 0, 0, 16, 0, 0, 0, 0];
    // Each begins with its xid and its opcode. `exists` has a path of one byte.
    const EXISTS: [i32; 3] = [1, 3, 1];
    const CLOSE: [i32; 2] = [2, -11];
    let mut connection = server.connect().await?;
    exchange(&mut connection, &CONNECT, b"\0").await?;
    let reply = exchange(&mut connection, &EXISTS, b"/\0").await?;
    // A server that demands a login has closed the connection already.
    let _ = exchange(&mut connection, &CLOSE, b"").await;
    Ok(reply[12..16] == (Code::SessionClosedRequireSaslAuth as i32).to_be_bytes())
}

/// Sends a frame, and returns the next one, which has at least the 16 bytes of a reply's header.
async fn exchange(connection: &mut MaybeTls, numbers: &[i32], rest: &[u8]) -> io::Result<Vec<u8>> {
    let mut frame: Vec<u8> = numbers.iter().copied().flat_map(i32::to_be_bytes).collect();
    frame.extend_from_slice(rest);
    connection.write_u32(u32::try_from(frame.len()).map_err(io::Error::other)?).await?;
    connection.write_all(&frame).await?;
    connection.flush().await?;
    let length = connection.read_u32().await?;
    if !(16..=1024).contains(&length) {
        return Err(io::Error::other("the answer is not ZooKeeper's"));
    }
    let mut reply = vec![0; length as usize];
    connection.read_exact(&mut reply).await?;
    Ok(reply)
}

/// Names the checks for which a server gave no answer.
fn gaps(answers: &Answers, listed: usize, survey: &mut Survey) {
    let address = &answers.address;
    if answers.number("srvr", "Node count").is_none() {
        survey.problems.push(format!("{address} shows no nodes: name a ZooKeeper server that has a quorum"));
    }
    for (word, subject) in NEEDED_WORDS.into_iter().filter(|(word, _)| !answers.words.contains_key(word)) {
        survey.unchecked.push(format!(
            "{subject}: {address} does not answer {word}. Add it to 4lw.commands.whitelist, and restart that server"
        ));
    }
    for name in ["zk_approximate_data_size", "zk_watch_count"] {
        if answers.words.contains_key("mntr") && answers.number("mntr", name).is_none() {
            survey.unchecked.push(format!("{name}: mntr of {address} lacks it. Check its metricsProvider.className"));
        }
    }
    let servers = answers.lines("conf").filter(|line| line.starts_with("server.")).count();
    survey.servers = survey.servers.max(servers);
    if servers > listed {
        survey.unchecked.push(format!("other servers: the ensemble of {address} has {servers}. List all in --servers"));
    }
}

/// Compares the settings and the client addresses of one server.
fn compare_server(answers: &Answers, options: &ZooKeeperOptions, survey: &mut Survey) {
    const PER_ADDRESS: &str = "zookeeper.connections_per_address";
    let address = &answers.address;
    let mut by_host = BTreeMap::<&str, u64>::new();
    for host in answers.sessions().into_values() {
        *by_host.entry(host).or_default() += 1;
    }
    if let Some((host, count)) = by_host.into_iter().max_by_key(|(_, count)| *count) {
        survey.load(PER_ADDRESS, count, &format!("{host} has {count} connections to {address}"));
    }

    if let Some(limit) = answers.number("conf", "maxClientCnxns") {
        let least = if limit == 0 { u64::MAX } else { limit };
        survey.need(PER_ADDRESS, Some(least), &limit.to_string(), &format!("{address} has maxClientCnxns={limit}"));
    }

    let (shortest, longest) = options.session_bounds();
    if let Some(old) = answers.number("conf", "minSessionTimeout").filter(|old| *old < u64::from(shortest)) {
        survey.need(
            "zookeeper.session_timeout_min",
            None,
            &format!("{old}ms"),
            &format!("{address} has minSessionTimeout={old}"),
        );
    }
    if let Some(old) = answers.number("conf", "maxSessionTimeout").filter(|old| *old > u64::from(longest)) {
        survey.need(
            "zookeeper.session_timeout_max",
            None,
            &format!("{old}ms"),
            &format!("{address} has maxSessionTimeout={old}"),
        );
    }
}

fn compare_load(all: &[Answers], options: &ZooKeeperOptions, survey: &mut Survey) {
    let largest = |word: &str, name: &str| all.iter().filter_map(|one| one.number(word, name)).max().unwrap_or(0);
    let connections = || all.iter().filter_map(|one| one.number("srvr", "Connections"));
    let nodes = largest("srvr", "Node count");
    survey.rows = nodes.saturating_add(largest("mntr", "zk_ephemerals_count"));
    survey.data_bytes = largest("mntr", "zk_approximate_data_size").saturating_add(nodes.saturating_mul(NODE_BYTES));
    survey.connections = after_failover(connections());
    // Local sessions become global ones. One connection of each server is that of the word.
    let connected = connections().map(|count| count.saturating_sub(1)).fold(0, u64::saturating_add);
    let sessions = largest("mntr", "zk_global_sessions").max(connected);
    survey.facts.push(format!("ensemble: nodes {nodes}, sessions {sessions}"));
    let memory = sessions.saturating_mul(MEMORY_BYTES_PER_SESSION);
    survey.load_bytes("limits.memory_bytes", memory, &format!("{sessions} sessions need {memory} bytes"));

    let watches = after_failover(all.iter().map(Answers::watches));
    if all.iter().any(|one| one.words.contains_key("mntr")) {
        survey.facts.push(format!(
            "load of one member: bytes {}, watches {watches}, connections {}",
            survey.data_bytes, survey.connections
        ));
    }
    compare_watches(watches, all.iter().map(Answers::watches_per_address).max().unwrap_or(0), options, survey);

    let is_write = |name: &str| {
        name == "zk_max_proposal_size" || (name.starts_with("zk_max_") && name.ends_with("_write_per_namespace"))
    };
    if let Some(write) = all.iter().filter_map(|one| one.largest("mntr", is_write)).max() {
        survey.load_bytes("zookeeper.max_request_bytes", write, &format!("the largest write had {write} bytes"));
    } else {
        survey.unchecked.push("the largest write: no server shows it in mntr".to_owned());
    }
    survey.unchecked.push("jute.maxbuffer and other JVM flags: no word shows them. Pass them to `conclave config from-zoo-cfg --jvm-flags`".to_owned());
}

fn compare_watches(all: u64, average: u64, options: &ZooKeeperOptions, survey: &mut Survey) {
    const TOTAL: &str = "zookeeper.total_watch_bytes";
    // One connection gets three quarters of a limit, and the paths for reports can take a third of it. That leaves five twelfths.
    let [total, of_address] = [all, average].map(|watches| watches.saturating_mul(WATCHED_BYTES as u64 * 12) / 5);
    let reason = format!("a member can get {all} watches, on average {average} from one address");
    if total > options.watch_bytes as u64 {
        survey.unchecked.push(format!(
            "the watches of the busiest client address. If one address has all {all}, set zookeeper.watch_bytes = {total}"
        ));
    }
    let Some(total_limit) = options.total_watch_bytes else {
        return survey.load_bytes("zookeeper.watch_bytes", of_address.max(total / WATCHING_ADDRESSES as u64), &reason);
    };
    survey.load_bytes("zookeeper.watch_bytes", of_address, &reason);
    survey.load_bytes(TOTAL, total, &reason);
    if of_address > options.watch_bytes as u64 && total <= total_limit as u64 {
        // Beside a stated limit for one address, the total no longer follows from the memory.
        survey.need(TOTAL, None, &(2 * total_limit).to_string(), "it must grow with zookeeper.watch_bytes");
    }
}

/// With `auto`, a member answers all words that are safe for it.
fn compare_words(all: &[Answers], options: &ZooKeeperOptions, survey: &mut Survey) {
    let answered: BTreeSet<&str> = all.iter().flat_map(|one| one.words.keys().copied()).collect();
    let is_allowed =
        |word: &str| word == "srvr" || (word == "isro" && options.read_only_mode) || options.words.contains(word);
    let mut words: Vec<&str> = answered.into_iter().filter(|word| !is_allowed(word)).collect();
    if !words.is_empty() && !options.words.contains(AUTO) {
        let reason = format!("the old servers also answer {}", words.join(", "));
        words.extend(options.words.iter().map(String::as_str));
        survey.need("zookeeper.words", None, &words.join(","), &reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answers(words: &[(&'static str, &str)]) -> Answers {
        Answers {
            address: "old:2181".to_owned(),
            words: words.iter().map(|(word, text)| (*word, (*text).to_owned())).collect(),
        }
    }

    #[test]
    fn watches_and_connections_are_counted_by_address() {
        let connections = " /[::1]:7[1](sent=1,sid=0xa,to=1)\n /[::1]:8[1](sent=1,sid=0xb,to=1)\n /10.0.0.1:9[1](sid=0xc)\n /[::1]:9[0](sent=0)\n";
        let answers = answers(&[("cons", connections), ("mntr", "zk_watch_count\t6\n")]);
        assert_eq!(answers.watches_per_address(), 3);
        let mut survey = Survey::default();
        compare_server(&answers, &ZooKeeperOptions::default(), &mut survey);
        assert_eq!(survey.needs[0].reason, "[::1] has 2 connections to old:2181");
    }

    #[test]
    fn a_repeated_or_empty_server_does_not_count() {
        let servers = ["a", " a:2181/kafka", "[::1]", ""].map(str::to_owned);
        assert_eq!(addresses(&servers).into_iter().collect::<Vec<_>>(), ["[::1]:2181", "a:2181"]);
    }

    #[test]
    fn each_word_that_is_off_is_named_with_its_remedy() {
        let mut survey = Survey::default();
        gaps(&answers(&[("srvr", "Node count: 5\n")]), 1, &mut survey);
        assert!(survey.problems.is_empty());
        assert_eq!(survey.unchecked.iter().filter(|line| line.contains("4lw.commands.whitelist")).count(), 3);
    }

    #[test]
    fn the_numbers_of_the_metrics_provider_for_prometheus_count() {
        assert_eq!(answers(&[("mntr", "zk_watch_count\t1.5E7\n")]).watches(), 15_000_000);
    }

    #[test]
    fn missing_numbers_and_servers_count_as_not_checked() {
        let mut survey = Survey::default();
        let words = [("mntr", "zk_watch_count\t0.0\n"), ("conf", "server.1=a\nserver.2=b\n"), ("cons", "\n")];
        gaps(&answers(&words), 1, &mut survey);
        assert_eq!(survey.unchecked.len(), 2, "{survey:?}");
    }
}
