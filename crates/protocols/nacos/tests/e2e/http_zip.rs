//! Tests of the export, import and cloning of configurations.

use std::io::{Cursor, Write as _};
use std::time::Duration;

use frontend::{ConnectionBudget, Scope};
use serde_json::json;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::http_config::{get, publish};
use crate::{HttpAnswer, Member};

/// An archive without compression, so that a test can find its contents.
fn pack(files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
    for (name, content) in files {
        archive.start_file(*name, options).expect("the names differ");
        archive.write_all(content.as_bytes()).expect("memory takes all bytes");
    }
    archive.finish().expect("memory takes all bytes").into_inner()
}

async fn import(member: &Member, policy: &str, archive: &[u8]) -> HttpAnswer {
    let head = "--the-boundary\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let body = [head.as_bytes(), archive, "\r\n--the-boundary--\r\n".as_bytes()].concat();
    let headers = [("content-type", "multipart/form-data; boundary=the-boundary")];
    member.http_with("POST", &format!("/nacos/v1/cs/configs?import=true&policy={policy}"), &headers, body).await
}

async fn content(member: &Member, data_id: &str) -> Option<String> {
    let answer = get(member, &format!("/v1/cs/configs?dataId={data_id}&group=G")).await;
    (answer.status != 404).then(|| answer.text())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_zip_is_imported_by_each_policy() {
    let source = Member::alone(&[]).await;
    let target = Member::alone(&[]).await;
    let form = [("dataId", "a"), ("group", "G"), ("content", "中: 1"), ("type", "yaml"), ("desc", "two\n\"lines\"")];
    assert_eq!(source.http("POST", "/nacos/v1/cs/configs", &form).await.status, 200);
    publish(&source, "b", "new").await;
    publish(&target, "b", "old").await;
    let archive = get(&source, "/v1/cs/configs?exportV2=true&ids=").await.body;

    let aborted = import(&target, "ABORT", &archive).await.json();
    assert_eq!(aborted["data"]["failData"], json!([{"dataId": "b", "group": "G"}]));
    assert_eq!(content(&target, "a").await, None);

    let skipped = import(&target, "SKIP", &archive).await.json();
    assert_eq!((&skipped["data"]["succCount"], &skipped["data"]["skipCount"]), (&json!(1), &json!(1)));
    assert_eq!(content(&target, "b").await.as_deref(), Some("old"));
    let detail = get(&target, "/v1/cs/configs?show=all&dataId=a&group=G").await.json();
    assert_eq!(json!([detail["content"], detail["type"], detail["desc"]]), json!(["中: 1", "yaml", "two\n\"lines\""]));

    assert_eq!(import(&target, "OVERWRITE", &archive).await.json()["data"]["succCount"], 2);
    assert_eq!(content(&target, "b").await.as_deref(), Some("new"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zip_beyond_one_request_is_imported_by_each_policy() {
    let member = Member::alone(&[]).await;
    let text = "x".repeat(4000);
    let names: Vec<String> = (0..600).map(|number| format!("G/{number:03}")).collect();
    let archive = pack(&names.iter().map(|name| (name.as_str(), text.as_str())).collect::<Vec<_>>());
    publish(&member, "599", "old").await;
    let aborted = import(&member, "ABORT", &archive).await.json();
    assert_eq!(aborted["data"]["failData"], json!([{"dataId": "599", "group": "G"}]));
    assert_eq!(content(&member, "000").await, None);
    let skipped = import(&member, "SKIP", &archive).await.json();
    assert_eq!(
        skipped["data"],
        json!({"succCount": 599, "skipCount": 1, "skipData": [{"dataId": "599", "group": "G"}]})
    );
    assert_eq!(import(&member, "OVERWRITE", &archive).await.json()["data"]["succCount"], 600);
    assert_eq!(content(&member, "599").await, Some(text));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_zip_whose_change_exceeds_one_transaction_is_imported() {
    let member = Member::alone(&[]).await;
    let large = "x".repeat(1900 << 10);
    for name in ["a", "b", "c", "d"] {
        publish(&member, name, &large).await;
    }
    // The history takes the old contents.
    let answer =
        import(&member, "OVERWRITE", &pack(&["G/a", "G/b", "G/c", "G/d", "G/e"].map(|name| (name, name)))).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    assert_eq!(answer.json()["data"], json!({"succCount": 5, "skipCount": 0}));
    for name in ["a", "b", "c", "d", "e"] {
        assert_eq!(content(&member, name).await, Some(format!("G/{name}")));
    }
}

#[test]
fn a_zip_is_exported_and_imported_on_threads_that_have_a_scope_as_in_the_program() {
    let scope = Scope::new("nacos", ConnectionBudget::new(1024, 1, "").share(), Duration::from_secs(3600));
    let runtime =
        tokio::runtime::Builder::new_multi_thread().on_thread_start(move || scope.enter()).enable_all().build();
    runtime.unwrap().block_on(async {
        let member = Member::alone(&[]).await;
        publish(&member, "a", "1").await;
        let archive = get(&member, "/v1/cs/configs?exportV2=true").await.body;
        assert_eq!(import(&member, "OVERWRITE", &archive).await.json()["data"]["succCount"], 1);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_or_oversized_zip_is_refused_whole_with_the_name_of_the_entry() {
    let member = Member::alone(&[("nacos.max_zip_bytes", "4096"), ("nacos.max_content_bytes", "1024")]).await;
    let with = |name: &str, content: &str| pack(&[("G/good", "1"), (name, content)]);
    let mut damaged = with("G/damaged", "~~~~~~~~");
    let place = damaged.windows(8).position(|bytes| bytes == b"~~~~~~~~").unwrap();
    damaged[place] = b'!';
    for (archive, name, cause) in [
        (damaged, "G/damaged", "is damaged"),
        (with("G/huge", &"x".repeat(4096)), "G/huge", "nacos.max_zip_bytes"),
        (with("G/megabytes", &"x".repeat(6 << 20)), "G/megabytes", "nacos.max_zip_bytes"),
        (with("G/large", &"x".repeat(1025)), "G/large", "nacos.max_content_bytes"),
        (with("G/a b", "1"), "G/a b", "illegal"),
    ] {
        let answer = import(&member, "OVERWRITE", &archive).await;
        let text = answer.text();
        assert!(answer.status == 400 && text.contains(name) && text.contains(cause), "{text}");
        assert_eq!(content(&member, "good").await, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_of_as_many_configurations_as_the_limit_is_imported_and_a_larger_one_is_not() {
    let member = Member::alone(&[("nacos.max_zip_entries", "2")]).await;
    publish(&member, "a", "1").await;
    for (name, status) in [("b", 200), ("c", 400)] {
        publish(&member, name, "1").await;
        for form in ["export", "exportV2"] {
            let archive = get(&member, &format!("/v1/cs/configs?{form}=true")).await.body;
            let answer = import(&member, "OVERWRITE", &archive).await;
            assert!(answer.status == status, "{form}: {}", answer.text());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_copies_a_configuration_under_another_name() {
    let member = Member::alone(&[]).await;
    publish(&member, "a", "1").await;
    let detail = get(&member, "/v1/cs/configs?show=all&dataId=a&group=G").await.json();
    let body = json!([{"cfgId": detail["id"], "dataId": "copy", "group": null}]).to_string().into_bytes();
    let headers = [("content-type", "application/json")];
    let answer = member.http_with("POST", "/nacos/v1/cs/configs?clone=true&tenant=", &headers, body).await;
    assert_eq!(answer.json()["data"], json!({"succCount": 1, "skipCount": 0}));
    assert_eq!(content(&member, "copy").await.as_deref(), Some("1"));
}
