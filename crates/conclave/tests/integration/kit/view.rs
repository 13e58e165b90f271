//! Every protocol has a summary, metrics, clients and resources on the admin address.

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::member::Member;
use super::{Members, connection, for_each_protocol};

/// More than any list of this test has.
const ITEMS_MAX: usize = 200;

pub(crate) async fn json(member: &Member, path: &str) -> anyhow::Result<Value> {
    let answer = member.ask(&format!("GET {path}"), "").await?;
    Ok(serde_json::from_str(answer.split_once("\r\n\r\n").context("no body")?.1)?)
}

/// This field of all items of a list, read in pages of `limit` items.
async fn list(member: &Member, path: &str, field: &str, limit: usize) -> anyhow::Result<Vec<Value>> {
    let mut all = Vec::new();
    let mut start = Some(String::new());
    while let Some(cursor) = start {
        let page = json(member, &format!("{path}?limit={limit}&start={cursor}")).await?;
        let items = page["items"].as_array().context("no items")?;
        ensure!(items.len() <= limit && all.len() < ITEMS_MAX, "the pages of {path} do not end: {page}");
        all.extend(items.iter().map(|item| item[field].clone()));
        start = page["next"].as_str().map(str::to_owned);
    }
    Ok(all)
}

#[tokio::test]
async fn the_view_lists_the_client_and_each_resource_once_for_any_size_of_page() {
    for_each_protocol(Members::Shared, &[], async |member, protocol| {
        let mut client = connection(member, protocol).await?;
        for _ in 0..3 {
            client.writes_and_reads(&member.new_key(), 10).await?;
        }
        let view = format!("/view/{}", protocol.name);
        member.ask(&format!("GET /metrics/{}", protocol.name), "").await?;
        let addresses = list(member, &format!("{view}/clients"), "address", 1).await?;
        let is_ours = |address: &Value| address.as_str().is_some_and(|address| address.starts_with("127.0.0.2:"));
        ensure!(addresses.iter().any(is_ours), "the client is not among {addresses:?}");

        let summary = json(member, &view).await?;
        let kinds = summary["kinds"].as_array().filter(|kinds| !kinds.is_empty()).context("no kind of resource")?;
        for kind in kinds {
            let path = format!("{view}/resources/{}", kind["name"].as_str().context("a kind without a name")?);
            // Sessions can expire meanwhile, so the second list may be shorter.
            let paged = list(member, &path, "name", 1).await?;
            let whole = list(member, &path, "name", ITEMS_MAX).await?;
            let count = |list: &[Value], name: &Value| list.iter().filter(|other| *other == name).count();
            let is_listed_once = |name: &Value| count(&paged, name) == count(&whole, name);
            ensure!(whole.iter().all(is_listed_once), "{path} has {whole:?}, but in pages {paged:?}");
            json(member, &format!("{path}?start=ff00ff")).await?;
        }
        Ok(())
    })
    .await;
}
