//! Nacos's configurations for the benchmark of the console, and their pages. Measures nothing.

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_e2e::nacos::http::{Client, FORM};
use serde_json::{Value, json};

use super::Page;

const LIST: &str = "protocol=nacos&collection=configurations";
/// The IDs of the large namespace, and of the one that is as large as a clone may be.
const PRODUCTION: &str = "7f3c1b52-0d4e-4a6b-9c1d-2e8f5a7b9c01";
const TEST: &str = "c2a9e7d4-6b1f-4c3a-8d5e-0f7a1b3c5d02";
/// The configurations of a group.
const GROUP_SIZE: u64 = 1000;
const TEST_GROUPS: u64 = 10;
const EMPTY_NAMESPACES: usize = 200;

fn publish(client: &Client, name: &str, content: &str) -> anyhow::Result<()> {
    let path = format!("/v1/cs/configs?{name}&type=yaml&desc=Settings+of+a+service&config_tags=shop,java");
    let response = client.send("POST", &path, &[FORM], &format!("content={content}"))?;
    ensure!(response.status == 200, "{path}: {}", response.body);
    Ok(())
}

/// Writes at least `count` configurations into one namespace, and 10,000 with another content into a second one.
pub(super) fn write(address: &str, count: u64) -> anyhow::Result<()> {
    let client = Client::when_up(address)?;
    let empty = (0..EMPTY_NAMESPACES).map(|number| (format!("team-{number}"), format!("Team-{number}")));
    for (id, name) in [(PRODUCTION, "prod"), (TEST, "test")]
        .map(|(id, name)| (id.to_owned(), name.to_owned()))
        .into_iter()
        .chain(empty)
    {
        client.call("POST", &format!("/v1/console/namespaces?customNamespaceId={id}&namespaceName={name}"))?;
    }
    let groups = count.div_ceil(GROUP_SIZE);
    for (namespace, groups) in [(PRODUCTION, groups), (TEST, groups.min(TEST_GROUPS))] {
        let content: String = (0..10).map(|line| format!("key{line}:+{namespace}%0A")).collect();
        for number in 0..GROUP_SIZE {
            publish(&client, &format!("tenant={namespace}&group=G0&dataId=service-{number}.yaml"), &content)?;
        }
        let search = format!("/v1/cs/configs?search=accurate&dataId=&group=G0&tenant={namespace}&pageSize=500&pageNo=");
        let mut ids = Vec::new();
        for page in 1..=GROUP_SIZE / 500 {
            let found: Value = serde_json::from_str(&client.call("GET", &format!("{search}{page}"))?)?;
            ids.extend(
                found["pageItems"].as_array().context("the search has no items")?.iter().map(|item| item["id"].clone()),
            );
        }
        for group in 1..groups {
            let selection: Value = ids.iter().map(|id| json!({"cfgId": id, "group": format!("G{group}")})).collect();
            let path = format!("/v1/cs/configs?clone=true&tenant={namespace}");
            let json = ("Content-Type", "application/json");
            let body = client.send("POST", &path, &[json], &selection.to_string())?.body;
            ensure!(body.contains(&format!("\"succCount\":{GROUP_SIZE}")), "the clone has failed: {body}");
        }
    }
    publish(&client, &format!("tenant={PRODUCTION}&group=G0&dataId=service-0.yaml&betaIps=127.0.0.7"), "gray:+true")
}

/// The pages. Each form leads to a preview, and changes nothing.
pub(super) fn pages(address: &str) -> anyhow::Result<Vec<Page>> {
    let export = format!("http://{address}/nacos/v1/cs/configs?exportV2=true&tenant={TEST}&group=G0");
    let zip = URL_SAFE_NO_PAD.encode(super::agent().get(export).call()?.body_mut().read_to_vec()?);
    let large = format!("{LIST}&folder={PRODUCTION}/");
    let small = format!("{LIST}&folder={TEST}/");
    let [gray, plain] = [0, 1].map(|number| format!("{LIST}&name={PRODUCTION}/G0/service-{number}.yaml"));
    let picks: String = (0..200).map(|number| format!("&pick={PRODUCTION}/G0/service-{number}.yaml")).collect();
    let namespaces = "protocol=nacos&collection=namespaces";
    let links = [
        ("namespaces", format!("data?{namespaces}")),
        ("namespace: delete", format!("task?{namespaces}&name={PRODUCTION}&task=delete_namespace")),
        ("configurations: top", format!("data?{LIST}")),
        ("configurations: a namespace", format!("data?{large}")),
        ("configurations: by the namespace's name", format!("data?{LIST}&folder=prod/&deleted=1")),
        ("configurations: search, no match", format!("data?{large}&mode=names&find=now*here")),
        ("configurations: search in contents, no match", format!("data?{LIST}&mode=values&find=nowhere")),
        ("configurations: newest first", format!("data?{large}&sort=newest")),
        ("configurations: only gray releases", format!("data?{large}&filter=gray")),
        ("configuration", format!("item?{gray}")),
        ("configuration: editor", format!("edit?{gray}")),
        ("gray release: promote", format!("task?{gray}&task=promote_gray")),
        ("gray release: stop", format!("task?{gray}&task=stop_gray")),
        ("export: 10,000", format!("task?{small}&task=export")),
        ("compare: with 10,000", format!("task?{large}&task=compare&filled=1&input-namespace={TEST}")),
        ("compare: with as many", format!("task?{large}&task=compare&filled=1&input-namespace={PRODUCTION}")),
    ];
    let forms = [
        (
            "create",
            format!("{large}&task=create"),
            "&input-data_id=new.yaml&input-group=G0&input-type=yaml&input-content=a:+1".to_owned(),
        ),
        ("edit details", format!("{plain}&task=edit_details"), "&input-type=yaml&input-description=New".to_owned()),
        (
            "gray release: start",
            format!("{plain}&task=start_gray"),
            "&input-addresses=127.0.0.7&input-content=a:+1".to_owned(),
        ),
        (
            "clone: 10,000",
            format!("{small}&task=clone"),
            format!("&input-namespace={PRODUCTION}&input-policy=overwrite"),
        ),
        ("import: 1,000", format!("{large}&task=import"), format!("&input-policy=overwrite&file-file={zip}")),
        ("delete: 200", format!("{large}&task=delete_selection"), picks),
    ];
    let forms = forms.map(|(title, query, fields)| Page {
        title,
        path: format!("task-step?{query}"),
        form: Some(format!("filled=1{fields}")),
    });
    Ok(links.map(Page::link).into_iter().chain(forms).collect())
}
