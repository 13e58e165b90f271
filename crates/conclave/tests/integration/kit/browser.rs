//! The rules for every protocol's browser: labels, pages, compare-and-set, and answers to bad input. The member runs in the
//! test's process, so the test calls the browser as the console does.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use frontend::definition::sample::{Sample, SampleAnswer};
use frontend::view::browser::BrowseErrorKind::{Conflict, NotFound};
use frontend::view::browser::{
    BrowseErrorKind, BrowseResult, Browser, Caller, Change, Collection, Entry, HistoryQuery, Query, Row, RowKind,
    Search,
};
use frontend::view::{Fields, Labels};
use frontend::{FrontEnd, ProtocolView};
use test_kit::{Cluster, Member, Wait};

use super::connection::Connection;
use super::has_tables;
use super::member::long_timeouts;
use super::protocols::{self, FRONT_ENDS};

/// More than any list of this test has.
const ROWS_MAX: usize = 500;

/// The start of the keys that the sample clients write.
const KEY: &str = "browsed";

const CALLER: Caller = Caller {
    address: SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0),
    is_operator: true,
    sees_all: false,
    login: None,
};

/// A protocol that serves clients on its first port.
struct Served {
    protocol: &'static FrontEnd,
    address: SocketAddr,
    view: Arc<dyn ProtocolView>,
}

/// The only member of an ensemble, which serves all protocols.
async fn start() -> anyhow::Result<(Member, Vec<Served>)> {
    let mut cluster = Cluster::of(1);
    let timeouts = long_timeouts();
    for &protocol in FRONT_ENDS {
        let keys = timeouts.iter().filter_map(|setting| setting.split_once('='));
        let own: Vec<_> = keys.filter(|(key, _)| key.split('.').next() == Some(protocol.name)).collect();
        cluster = cluster.serving(protocol, &own);
    }
    let member = cluster.protocols(&protocols::all()).start_one().await;
    let mut served = Vec::new();
    for (planned, view) in member.plan.front_ends.iter().zip(member.views.clone()) {
        served.push(Served { protocol: planned.front_end, address: planned.addresses[0].parse()?, view });
    }
    Ok((member, served))
}

/// Writes three values into the protocol's own tables, and three into its shared protocol. Some live only as long as their client.
async fn write_samples(served: &Served) -> anyhow::Result<Vec<Connection>> {
    let own = has_tables(served.protocol).then_some(None);
    let mut clients = Vec::new();
    for shared in own.into_iter().chain(served.protocol.shared.map(|shared| Some(shared.name))) {
        let connect = async || Connection::connect_to(served.address, served.protocol, shared, 0).await;
        let takes_writes = async || {
            let mut client = connect().await?;
            let done = Some(SampleAnswer::Done);
            let is_done = client.ask(Sample::Opening).await? == done && client.write("first", 1).await? == done;
            anyhow::Ok(is_done.then_some(()))
        };
        Wait::new("the first write").eventually(async || takes_writes().await.transpose()).await??;
        let mut client = connect().await?;
        client.ask(Sample::Opening).await?;
        for number in 0..3 {
            client.writes_and_reads(&format!("{KEY}-{}-{number}", served.protocol.name), 10).await?;
        }
        clients.push(client);
    }
    Ok(clients)
}

fn kind<T>(result: &BrowseResult<T>) -> Option<BrowseErrorKind> {
    result.as_ref().err().map(|error| error.kind)
}

fn has_labels(labels: &Labels, fields: &Fields) -> anyhow::Result<()> {
    for (name, _) in fields.iter() {
        let label = labels.field(name).with_context(|| format!("the field {name} has no label"))?;
        ensure!(!label.english.is_empty() && !label.chinese.is_empty(), "a label of {name} is empty");
    }
    Ok(())
}

/// The items of a collection at any depth, read in pages of `limit` rows.
fn items(browser: &dyn Browser, collection: &Collection, limit: usize) -> anyhow::Result<Vec<Row>> {
    let mut items = Vec::new();
    let mut pages = 0;
    let mut queries = vec![Query { limit, ..Query::default() }];
    while let Some(query) = queries.pop() {
        let listing = browser.list(&CALLER, collection.name, &query)?;
        pages += 1;
        ensure!(listing.rows.len() <= limit && pages < ROWS_MAX, "the pages do not end: {listing:?}");
        queries.extend(listing.next.map(|start| Query { start, ..query.clone() }));
        for row in listing.rows {
            let folder = match row.kind {
                RowKind::Folder => Some(row.name.clone()),
                RowKind::Parent => Some([&row.name[..], collection.separator.as_slice()].concat()),
                RowKind::Item | RowKind::Deleted => None,
            };
            queries.extend(folder.map(|folder| Query { folder, limit, ..Query::default() }));
            items.extend((row.kind != RowKind::Folder).then_some(row));
        }
    }
    Ok(items)
}

/// Reads the item that a row opens. `None`: it has expired meanwhile.
fn open(browser: &dyn Browser, collection: &str, row: &Row) -> anyhow::Result<Option<Entry>> {
    let (collection, name) = row.link.as_ref().map_or((collection, &row.name), |link| (link.collection, &link.name));
    match browser.read(&CALLER, collection, name) {
        Err(error) if error.kind == NotFound => Ok(None),
        read => Ok(Some(read?)),
    }
}

/// Of two puts with one version the second is refused, and the history has the first.
async fn compares_and_sets(
    browser: &dyn Browser,
    collection: &Collection,
    name: &[u8],
    seen: Entry,
) -> anyhow::Result<()> {
    let put = |value: &[u8], expected: Option<&String>| {
        let change = Change::Put { name: name.to_vec(), value: value.to_vec(), expected: expected.cloned() };
        browser.change(&CALLER, collection.name, change)
    };
    put(b"first", Some(&seen.version)).await.context("the first put")?;
    ensure!(kind(&put(b"second", Some(&seen.version)).await) == Some(Conflict), "an old version is no conflict");
    if collection.create_hint.is_some() {
        ensure!(kind(&put(b"second", None).await) == Some(Conflict), "an existing item is created again");
    }
    let now = browser.read(&CALLER, collection.name, name)?;
    ensure!(now.value.as_deref() == Some(&b"first"[..]), "the value is {:?}", now.value);
    if collection.has_history {
        let query = HistoryQuery { name: name.to_vec(), start: None, limit: 2 };
        let versions = browser.history(&CALLER, collection.name, &query)?.versions;
        let values: Vec<_> = versions.into_iter().map(|version| version.value).collect();
        ensure!(values == [now.value, seen.value], "the history is {values:?}");
    }
    if now.can_delete {
        let delete =
            |expected| browser.change(&CALLER, collection.name, Change::Delete { name: name.to_vec(), expected });
        ensure!(kind(&delete(seen.version).await) == Some(Conflict), "an old version is deleted");
        delete(now.version).await.context("the deletion")?;
        ensure!(kind(&browser.read(&CALLER, collection.name, name)) == Some(NotFound), "the deleted item is there");
    }
    Ok(())
}

/// Bad input may get any refusal, but it finds no item and causes no panic.
async fn refuses_bad_input(browser: &dyn Browser, collection: &str) -> anyhow::Result<()> {
    for bad in [&b"\xff\x00\xfe"[..], b"<b>\"'//../%", &[b'9'; 70_000]].map(<[u8]>::to_vec) {
        let text = String::from_utf8_lossy(&bad).into_owned();
        let query = Query { limit: usize::MAX, ..Query::default() };
        let _ = browser.list(&CALLER, collection, &Query { start: bad.clone(), ..query.clone() });
        for query in [
            Query { folder: bad.clone(), ..query.clone() },
            Query { prefix: bad.clone(), with_deleted: true, ..query.clone() },
            Query { search: Some(Search { text: bad.clone(), in_values: true }), ..query },
        ] {
            let found = browser.list(&CALLER, collection, &query).map(|listing| listing.rows).unwrap_or_default();
            ensure!(found.is_empty(), "a bad name matches {found:?}");
        }
        ensure!(browser.read(&CALLER, collection, &bad).is_err(), "a bad name is read");
        let history = HistoryQuery { name: bad.clone(), start: Some(text.clone()), limit: 0 };
        ensure!(!browser.history(&CALLER, collection, &history).is_ok_and(|history| !history.versions.is_empty()));
        ensure!(browser.count(&CALLER, collection, &bad).unwrap_or(0) == 0, "a bad folder has items");
        for change in [
            Change::Put { name: bad.clone(), value: b"value".to_vec(), expected: Some(text.clone()) },
            Change::Delete { name: bad.clone(), expected: text.clone() },
            Change::DeleteFolder { folder: bad.clone(), count: u64::MAX },
            Change::Act { name: bad.clone(), action: text, argument: bad, inputs: Vec::new() },
        ] {
            ensure!(browser.change(&CALLER, collection, change).await.is_err(), "a bad change succeeds");
        }
    }
    Ok(())
}

/// Returns the number of items that were read.
async fn check_collection(browser: &dyn Browser, collection: &Collection, labels: &Labels) -> anyhow::Result<usize> {
    // Items can expire meanwhile, so the second list may be shorter.
    let paged = items(browser, collection, 1)?;
    let whole = items(browser, collection, ROWS_MAX)?;
    let mut read = 0;
    for row in &whole {
        let count =
            |rows: &[Row]| rows.iter().filter(|other| (&other.name, &other.link) == (&row.name, &row.link)).count();
        ensure!(count(&paged) == count(&whole), "pages of one row have {row:?} {} times", count(&paged));
        has_labels(labels, &row.fields)?;
        let Some(entry) = open(browser, collection.name, row)? else { continue };
        read += 1;
        has_labels(labels, &entry.fields)?;
        for related in entry.tables.iter().flat_map(|table| &table.rows) {
            has_labels(labels, &related.fields)?;
        }
        let is_sample = row.link.is_none() && String::from_utf8_lossy(&row.name).contains(KEY);
        if is_sample && entry.can_put {
            compares_and_sets(browser, collection, &row.name, entry).await?;
        }
    }
    refuses_bad_input(browser, collection.name).await?;
    Ok(read)
}

/// Returns the number of items that were read.
async fn check(served: &Served) -> anyhow::Result<usize> {
    let Some(browser) = served.view.browser() else { return Ok(0) };
    let _clients = write_samples(served).await?;
    let labels = served.protocol.labels;
    let summary = served.view.summary();
    has_labels(&labels, &summary.figures)?;
    for problem in &summary.problems {
        labels.problem(&problem.kind).with_context(|| format!("the problem {} has no label", problem.kind))?;
    }
    let list = browser.list(&CALLER, "unknown", &Query::default());
    let read = browser.read(&CALLER, "unknown", b"a");
    ensure!([kind(&list), kind(&read)] == [Some(NotFound); 2], "an unknown collection gives {list:?} and {read:?}");
    let mut read = 0;
    for collection in browser.collections() {
        read += check_collection(&*browser, collection, &labels).await.context(collection.name)?;
    }
    Ok(read)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_browser_lists_reads_and_changes_the_data_of_its_clients() -> anyhow::Result<()> {
    let (member, all) = start().await?;
    let mut read = 0;
    let mut failures = Vec::new();
    for served in &all {
        match check(served).await {
            Ok(items) => read += items,
            Err(error) => failures.push(format!("{}: {error:#}", served.protocol.name)),
        }
    }
    member.stop().await;
    ensure!(failures.is_empty(), "\n{}", failures.join("\n"));
    // A protocol's samples need not be in its browser, such as settings that no page shows.
    ensure!(read > 0, "no browser has an item");
    Ok(())
}
