//! `conclave import check etcd`: the keys, metrics and flags of a running etcd, as needs of the new file. Writes nothing to etcd.

use anyhow::Context as _;
use frontend::CommandError;
use frontend::definition::command::Surveyed;
use frontend::migration::survey::{OldServer, Survey, TIMEOUT, after_failover};
use settings::Section;
use settings::translation::{REQUEST_BYTES_MAX, whole};
use tokio::time::timeout;

use super::rows::{FIRST_PAGE, next_page_keys};
use super::source::Source;
use crate::cli::connection::Access;
use crate::settings::EtcdOptions;
use crate::watch::WATCH_BYTES;

/// About the revisions, the version and the lease of a row.
const NUMBERS_BYTES: u64 = 16;

/// The keys of a larger database are not read: etcd walks its whole index for each page, and limits no page by bytes.
const READ_BYTES_MAX: u64 = 256 << 20;

const STALLED: &str = "the request to etcd timed out. Check `etcdctl endpoint health`";

/// Compare a running etcd with the new file. List all its members in --endpoints. It reads the keys of a database of up to 256 MiB
#[derive(clap::Parser)]
#[command(name = "etcd", mut_arg("endpoints", |option| option.help("Client addresses of all etcd members [default: ETCDCTL_ENDPOINTS, or 127.0.0.1:2379]")))]
pub(crate) struct CheckArguments {
    #[command(flatten)]
    access: Access,
}

/// Asks all endpoints.
pub(crate) fn check(arguments: CheckArguments, section: &Section) -> Surveyed {
    let options = section.values::<EtcdOptions>().clone();
    let access = arguments.access.or_environment();
    Box::pin(async move { ask(&access, &options).await.map_err(|error| CommandError::Remote(with_remedy(&error))) })
}

/// The errors of gRPC show neither a refused certificate nor a peer port.
fn with_remedy(error: &anyhow::Error) -> String {
    let mut text = format!("{error:#}");
    if text.contains("transport error") || text.contains("h2 protocol error") {
        text.push_str(". Name the client port of a running member. For TLS, add --cacert, --cert and --key");
    }
    text
}

async fn ask(access: &Access, options: &EtcdOptions) -> anyhow::Result<Survey> {
    let mut survey = Survey::default();
    let source = timeout(TIMEOUT, Source::reach(access)).await.context(STALLED)??;
    data(&source, &mut survey).await?;

    let members = timeout(TIMEOUT, source.member_count()).await.context(STALLED)??;
    survey.servers = members;
    if members > access.urls().len() {
        survey.unchecked.push(format!("other members: the cluster has {members}. List all in --endpoints"));
    }

    if !timeout(TIMEOUT, source.accounts()).await.context(STALLED)?.is_ok_and(|accounts| accounts.is_empty()) {
        survey.warn(
            "etcd has users or roles. Only an import brings them and the demand for logins: an empty cluster asks for none",
        );
    }

    let mut pages = Vec::new();
    for server in access.old_servers()? {
        let address = &server.address;
        let version = request(&server, "/version");
        if let Err(error) = server.ask(version.as_bytes()).await {
            survey
                .unchecked
                .push(format!("all of {address}, also its demand for certificates: no answer to HTTP: {error}"));
            continue;
        }

        survey.compare_tls(&server, version.as_bytes(), "etcd", &options.listener).await;
        let metrics = get(&server, "/metrics").await;
        if metric(&metrics, WATCHES).is_some() {
            pages.push(metrics);
        } else {
            survey.unchecked.push(format!(
                "watches and connections: {address} has no /metrics of etcd. Name a member, not a proxy"
            ));
        }
        flags(address, &get(&server, "/debug/vars").await, options, &mut survey);
    }

    clients(&pages, options, &mut survey);
    Ok(survey)
}

/// Reads all keys of a small database, because the size of etcd's file includes history and free pages.
async fn data(source: &Source, survey: &mut Survey) -> anyhow::Result<()> {
    let used = timeout(TIMEOUT, source.used_bytes()).await.context(STALLED)??;
    if used > READ_BYTES_MAX {
        survey.data_bytes = used;
        survey.rows = timeout(TIMEOUT, source.head()).await.context(STALLED)??.keys;
        survey.facts.push(format!("data: keys {}, bytes {used} with their history", survey.rows));
        survey
            .unchecked
            .push("the largest value: the database is too large to read. --max-request-bytes limits it".to_owned());
        return Ok(());
    }

    let mut next = Some(Vec::new());
    let mut page_keys = FIRST_PAGE;
    let mut count = 0_u64;
    let mut largest = 0_u64;
    while let Some(from) = next {
        let page = timeout(TIMEOUT, source.page(&from, 0, page_keys)).await.context(STALLED)??;
        let mut page_bytes = 0;
        for key in &page.keys {
            let bytes = key.key.len() + key.value.len();
            page_bytes += bytes;
            count += 1;
            largest = largest.max(bytes as u64);
            survey.data_bytes += bytes as u64 + NUMBERS_BYTES;
            survey.rows += 1 + u64::from(key.lease != 0);
        }
        page_keys = next_page_keys(page_keys, page_bytes);
        next = page.next;
    }

    survey.facts.push(format!("data: keys {count}, bytes {}", survey.data_bytes));
    survey.load_bytes(
        "etcd.max_request_bytes",
        largest,
        &format!("the largest value has {largest} bytes with its key"),
    );
    Ok(())
}

const WATCHES: &str = "etcd_debugging_mvcc_watcher_total";

fn clients(pages: &[String], options: &EtcdOptions, survey: &mut Survey) {
    if pages.is_empty() {
        return;
    }

    let load = |name: &str| after_failover(pages.iter().filter_map(|page| metric(page, name)));
    let watches = load(WATCHES);
    let streams = load("etcd_debugging_mvcc_watch_stream_total");
    // etcd counts no connections. Nearly all its open files are sockets.
    survey.connections = load("process_open_fds");
    survey.facts.push(format!(
        "load of one member: watches {watches}, watch streams {streams}, connections up to {}",
        survey.connections
    ));

    let reason = format!("a member can get {watches} watches on {streams} streams");
    survey.load("etcd.max_watches_per_stream", watches.div_ceil(streams.max(1)), &reason);
    survey.load_bytes("limits.client_memory_bytes", client_memory_bytes(watches, streams), &reason);
    if watches > options.max_watches_per_stream as u64 {
        survey.unchecked.push(format!(
            "the busiest watch stream. If one has all watches, set etcd.max_watches_per_stream = {watches}"
        ));
    }

    if survey.connections == 0 {
        survey.unchecked.push("connections: /metrics lacks process_open_fds. Count them with `ss -tn`".to_owned());
    }
    if (1..survey.connections).contains(&(options.listener.connections_per_address as u64)) {
        survey
            .unchecked
            .push("etcd.connections_per_address: etcd does not list its clients. Count them with `ss -tn`".to_owned());
    }
}

/// An estimate of `limits.client_memory_bytes` for these watches. Few connections get only a quarter of it, and many get two fifths.
fn client_memory_bytes(watches: u64, streams: u64) -> u64 {
    watches.saturating_mul(4 * WATCH_BYTES as u64).saturating_add(streams.saturating_mul(3 * grpc::CALL_BYTES as u64))
}

/// Compares the command line in `/debug/vars`.
fn flags(address: &str, variables: &str, options: &EtcdOptions, survey: &mut Survey) {
    let variables: serde_json::Value = serde_json::from_str(variables).unwrap_or_default();
    let words = variables["cmdline"].as_array().into_iter().flatten().skip(1);
    let words: Vec<String> = words.filter_map(|word| word.as_str().map(str::to_owned)).collect();
    let mut flags = crate::translate::command_line::read(&words).unwrap_or_default();
    if flags.iter().any(|(name, _)| name == "config-file") {
        flags.clear();
    }
    let value = |flag: &str| flags.iter().rfind(|(name, _)| name == flag).map(|(_, setting)| setting.value.as_str());
    for (flag, key) in [("max-request-bytes", "etcd.max_request_bytes"), ("max-txn-ops", "etcd.max_txn_operations")] {
        if let Some(number) = value(flag).and_then(whole).and_then(|number| u64::try_from(number).ok()) {
            let least = number.min(REQUEST_BYTES_MAX);
            survey.need(key, Some(least), &least.to_string(), &format!("{address} has --{flag}={number}"));
        } else {
            survey
                .unchecked
                .push(format!("--{flag}: {address} shows no such flag. If a variable or a file sets it, set {key}"));
        }
    }
    if value("auth-token").is_some_and(|kind| kind.starts_with("jwt")) && !options.tokens.starts_with("jwt") {
        survey.problems.push(format!("{address} takes JWT tokens: set etcd.tokens to the value of its --auth-token"));
    }
}

/// With HTTP/1.0, the body has no chunks and ends with the connection.
fn request(server: &OldServer, path: &str) -> String {
    format!("GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", server.address)
}

/// The body of a page. It is empty if there is no answer.
async fn get(server: &OldServer, path: &str) -> String {
    let answer = server.ask(request(server, path).as_bytes()).await.unwrap_or_default();
    answer.split_once("\r\n\r\n").map_or("", |(_, body)| body).to_owned()
}

#[expect(clippy::cast_possible_truncation, reason = "the metrics are counts, and the cast saturates")]
fn metric(page: &str, name: &str) -> Option<u64> {
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    Some(value.parse::<f64>().ok()? as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_connection_gets_the_hint_about_certificates() {
        assert!(with_remedy(&anyhow::Error::msg("a:1: transport error")).ends_with("--cert and --key"));
        assert_eq!(with_remedy(&anyhow::Error::msg(STALLED)), STALLED);
    }

    #[test]
    fn flags_count_unless_etcd_has_a_configuration_file() {
        for (last, needs) in [("--name=a", vec![Some(500)]), ("--config-file=a", vec![])] {
            let mut survey = Survey::default();
            let variables = format!(r#"{{"cmdline": ["/bin/etcd", "--max-txn-ops", "500", "{last}"]}}"#);
            flags("a:1", &variables, &EtcdOptions::default(), &mut survey);
            assert_eq!(survey.needs.iter().map(|need| need.least).collect::<Vec<_>>(), needs);
            assert_eq!(survey.unchecked.len(), 2 - needs.len());
        }
    }

    #[test]
    fn a_member_must_take_the_watches_of_two_servers() {
        let mut survey = Survey::default();
        let pages = ["7", "1.5e+06", "20"].map(|count| format!("# TYPE {WATCHES} gauge\n{WATCHES} {count}\n"));
        clients(&pages, &EtcdOptions::default(), &mut survey);
        assert_eq!(survey.needs[0].least, Some(1_500_020));
        assert!(survey.unchecked.iter().any(|line| line.contains("process_open_fds")));
    }
}
