//! Lists of the API server under many writers: none may hold an object that is newer than the list.
//!
//! The API server answers a list from its cache. The cache takes its version from the events and the progress notifications of a
//! watch. So a notification that goes back behind an event makes the list's version older than its objects.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use etcd_client::{Client, WatchStream};
use h2::client::SendRequest;
use http::{Method, Request};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::{Cluster, TOKEN};
use crate::command_line::say;

/// Each writer updates an object of its own.
const WRITERS: usize = 32;

/// The pause of a writer after each update. Without it, the writers take most of the API server's time.
const WRITER_PAUSE: Duration = Duration::from_millis(50);

const LISTERS: usize = 8;

/// Further watches on each member. With so many, a member delivers changes in a task of its own, as in a large cluster.
const WATCHES: usize = 250;

const NAMESPACE: &str = "lists";

/// The two kinds of list, which take turns: a consistent one, and the present content of the cache.
const QUERIES: [&str; 2] = ["", "?resourceVersion=0"];

#[derive(Default)]
struct Counts {
    writes: AtomicU64,
    lists: AtomicU64,
    wrong_lists: AtomicU64,
}

/// Checks `count` lists. `etcd` has the addresses of the members.
pub(super) fn run(cluster: &Cluster, etcd: &[String], count: u64) -> anyhow::Result<()> {
    cluster.call(&["create", "namespace", NAMESPACE])?;
    let counts = Arc::new(Counts::default());
    let begin = Instant::now();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(list_under_writes(cluster, etcd, count, &counts))?;

    let lists = counts.lists.load(Relaxed);
    let wrong = counts.wrong_lists.load(Relaxed);
    let writes = counts.writes.load(Relaxed);
    let seconds = begin.elapsed().as_secs();
    say(&format!("{lists} lists beside {writes} updates in {seconds} s: {wrong} with an object newer than the list"))?;
    ensure!(wrong == 0, "the API server's cache went back to an older version");
    Ok(())
}

async fn list_under_writes(cluster: &Cluster, etcd: &[String], count: u64, counts: &Arc<Counts>) -> anyhow::Result<()> {
    let _watches = open_watches(etcd).await?;
    let objects = ConfigMaps::connect(cluster).await?;

    let mut tasks = JoinSet::new();
    for number in 0..WRITERS {
        let name = format!("w{number}");
        objects.send(Method::POST, "", object(&name, 0)).await?;
        tasks.spawn(write(objects.clone(), name, Arc::clone(counts)));
    }
    // After a consistent list, the cache has all objects.
    objects.send(Method::GET, "", String::new()).await?;
    for _ in 0..LISTERS {
        tasks.spawn(list(objects.clone(), count, Arc::clone(counts)));
    }

    // A writer ends only with an error.
    for _ in 0..LISTERS {
        tasks.join_next().await.context("the listers are gone")???;
    }
    Ok(())
}

/// Opens watches of keys that nobody writes.
async fn open_watches(etcd: &[String]) -> anyhow::Result<Vec<WatchStream>> {
    let mut streams = Vec::new();
    for address in etcd {
        let mut client = Client::connect([address], None).await?;
        for number in 0..WATCHES {
            streams.push(client.watch(format!("quiet/{number}"), None).await?);
        }
    }
    Ok(streams)
}

/// A small object. The empty entry in `managedFields` removes that field, which would be most of a list.
fn object(name: &str, value: u64) -> String {
    json!({ "metadata": { "name": name, "managedFields": [{}] }, "data": { "value": value.to_string() } }).to_string()
}

async fn write(objects: ConfigMaps, name: String, counts: Arc<Counts>) -> anyhow::Result<()> {
    loop {
        let value = counts.writes.fetch_add(1, Relaxed) + 1;
        objects.send(Method::PUT, &format!("/{name}"), object(&name, value)).await?;
        tokio::time::sleep(WRITER_PAUSE).await;
    }
}

async fn list(objects: ConfigMaps, count: u64, counts: Arc<Counts>) -> anyhow::Result<()> {
    for query in QUERIES.iter().cycle().take_while(|_| counts.lists.load(Relaxed) < count) {
        let list = objects.send(Method::GET, query, String::new()).await?;
        let (head, items) = list.split_once("\"items\":").context("a list has no items")?;
        let version = newest_version(head)?;
        let newest = newest_version(items)?;

        counts.lists.fetch_add(1, Relaxed);
        if newest > version && counts.wrong_lists.fetch_add(1, Relaxed) == 0 {
            say(&format!("a list of version {version} holds an object of version {newest}"))?;
        }
    }
    Ok(())
}

/// The largest `resourceVersion` in a piece of JSON. Parsing all of it would cost as much as the API server's work.
fn newest_version(json: &str) -> anyhow::Result<u64> {
    let mut newest = None;
    for rest in json.split("\"resourceVersion\":\"").skip(1) {
        let (digits, _) = rest.split_once('"').context("a version has no end")?;
        newest = newest.max(Some(digits.parse()?));
    }
    newest.with_context(|| format!("no version is in {json}"))
}

/// The configuration maps of [`NAMESPACE`], by one connection to the API server. Clones share it.
#[derive(Clone)]
struct ConfigMaps {
    sender: SendRequest<Bytes>,
    url: String,
}

impl ConfigMaps {
    async fn connect(cluster: &Cluster) -> anyhow::Result<ConfigMaps> {
        let mut authorities = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(cluster.authority())? {
            authorities.add(certificate?)?;
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let mut settings =
            builder.with_safe_default_protocol_versions()?.with_root_certificates(authorities).with_no_client_auth();
        settings.alpn_protocols.push(b"h2".into());

        let socket = TcpStream::connect(cluster.server.trim_start_matches("https://")).await?;
        socket.set_nodelay(true)?;
        let name = ServerName::from(socket.peer_addr()?.ip());
        let socket = TlsConnector::from(Arc::new(settings)).connect(name, socket).await?;
        let (sender, connection) = h2::client::handshake(socket).await?;
        // The requests notice its end.
        tokio::spawn(connection);
        Ok(ConfigMaps { sender, url: format!("{}/api/v1/namespaces/{NAMESPACE}/configmaps", cluster.server) })
    }

    /// Returns the body of the response. `suffix` is a name after a slash, or a query.
    async fn send(&self, method: Method, suffix: &str, body: String) -> anyhow::Result<String> {
        let request = Request::builder().method(&method).uri(format!("{}{suffix}", self.url));
        let request = request.header("authorization", format!("Bearer {TOKEN}"));
        let request = request.header("content-type", "application/json").body(())?;
        let (response, mut upload) = self.sender.clone().ready().await?.send_request(request, body.is_empty())?;
        if !body.is_empty() {
            upload.send_data(body.into(), true)?;
        }

        let (head, mut download) = response.await?.into_parts();
        let mut bytes = Vec::new();
        while let Some(piece) = download.data().await.transpose()? {
            download.flow_control().release_capacity(piece.len())?;
            bytes.extend_from_slice(&piece);
        }
        let text = String::from_utf8(bytes)?;
        ensure!(head.status.is_success(), "{method} {}{suffix}: {} {text}", self.url, head.status);
        Ok(text)
    }
}
