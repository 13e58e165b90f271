//! Tests of configurations, namespaces and probes in the HTTP APIs v1, v2 and v3.

use serde_json::json;

use crate::{HttpAnswer, Member, encode_form, eventually, within};

const CONFIGS: &str = "/nacos/v1/cs/configs";

/// The MD5 of `363` begins with zeros.
const MD5_OF_363: &str = "00411460f7c92d2124a67ea0f4cb5f85";

pub(crate) async fn publish(member: &Member, data_id: &str, content: &str) {
    let answer = member.http("POST", CONFIGS, &[("dataId", data_id), ("group", "G"), ("content", content)]).await;
    assert_eq!((answer.status, answer.text().as_str()), (200, "true"));
}

pub(crate) async fn get(member: &Member, path: &str) -> HttpAnswer {
    member.http("GET", &format!("/nacos{path}"), &[]).await
}

/// Sends a form without a `Content-Type`, as some clients do.
async fn post(member: &Member, path: &str, headers: &[(&str, &str)], form: &[(&str, &str)]) -> HttpAnswer {
    member.http_with("POST", path, headers, encode_form(form).into_bytes()).await
}

async fn long_poll(member: &Member, list: &str, headers: &[(&str, &str)]) -> HttpAnswer {
    post(member, "/nacos/v1/cs/configs/listener", headers, &[("Listening-Configs", list)]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn all_http_apis_show_one_configuration_with_the_leading_zeros_of_its_md5() {
    let member = Member::alone(&[]).await;
    let absent = get(&member, "/v1/cs/configs?dataId=a&group=G").await;
    assert_eq!((absent.status, absent.text().as_str()), (404, "config data not exist\n"));
    assert_eq!(get(&member, "/v2/cs/config?dataId=a&group=G").await.json()["code"], 20_004);

    publish(&member, "a", "363").await;
    let v1 = get(&member, "/v1/cs/configs?dataId=a&group=G&tenant=").await;
    assert_eq!((v1.text().as_str(), v1.header("content-md5")), ("363", Some(MD5_OF_363)));
    assert_eq!(v1.header("config-type"), Some("text"));
    let v2 = get(&member, "/v2/cs/config?dataId=a&group=G&namespaceId=public").await;
    assert_eq!(v2.json(), json!({"code": 0, "message": "success", "data": "363"}));
    assert_eq!(get(&member, "/v3/client/cs/config?dataId=a&groupName=G").await.json()["data"]["md5"], MD5_OF_363);
    let page = get(&member, "/v3/admin/cs/config/list?dataId=*&pageNo=1&pageSize=").await.json();
    assert_eq!(page["data"]["pageItems"][0]["namespaceId"], "public");

    let id = page["data"]["pageItems"][0]["id"].as_str().unwrap();
    assert_eq!(member.http("DELETE", &format!("{CONFIGS}?delType=ids&ids={id}"), &[]).await.json()["data"], true);
    assert_eq!(get(&member, "/v1/cs/configs?dataId=a&group=G").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_is_utf8_whatever_its_charset_says_and_html_stays_plain_text() {
    let member = Member::alone(&[]).await;
    let headers = [("content-type", "application/x-www-form-urlencoded; charset=GBK")];
    let form = [("dataId", "a"), ("group", "G"), ("type", "html"), ("content", "<b>中文 + 1</b>")];
    assert_eq!(post(&member, CONFIGS, &headers, &form).await.status, 200);
    let answer = get(&member, "/v1/cs/configs?dataId=a&group=G").await;
    assert_eq!((answer.text().as_str(), answer.header("content-type")), (form[3].1, Some("text/plain;charset=UTF-8")));
    for path in ["/v1/cs/configs?dataId=a&group=G&show=all", "/v2/cs/config?dataId=a&group=G"] {
        assert_eq!(get(&member, path).await.header("content-type"), Some("application/json;charset=UTF-8"), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_publication_over_http_compares_the_md5_and_enters_the_history() {
    let member = Member::alone(&[]).await;
    publish(&member, "a", "363").await;
    let form = [("dataId", "a"), ("group", "G"), ("content", "new")];
    let refused = post(&member, "/nacos/v2/cs/config", &[("casMd5", "0123")], &form).await;
    assert_eq!((refused.status, &refused.json()["code"]), (409, &json!(20_005)));
    assert_eq!(post(&member, "/nacos/v2/cs/config", &[("casMd5", MD5_OF_363)], &form).await.json()["data"], true);

    let page = get(&member, "/v1/cs/history?search=accurate&dataId=a&group=G").await.json();
    let newest = &page["pageItems"][0];
    assert_eq!((&page["totalCount"], &newest["opType"], &newest["content"]), (&json!(2), &json!("U"), &json!(null)));
    let id = newest["id"].as_str().unwrap();
    let version = get(&member, &format!("/v3/admin/cs/history?dataId=a&groupName=G&nid={id}")).await.json();
    assert_eq!(version["data"]["content"], "363");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_long_poll_gets_the_change_in_its_own_spelling_of_the_namespace() {
    let member = Member::alone(&[]).await;
    publish(&member, "a", "363").await;
    let list = format!("a\u{2}G\u{2}{MD5_OF_363}\u{2}public\u{1}");
    let at_once = [("Long-Pulling-Timeout", "120000"), ("Long-Pulling-Timeout-No-Hangup", "true")];
    let unchanged = within(long_poll(&member, &list, &at_once)).await;
    assert_eq!((unchanged.status, unchanged.text().as_str()), (200, ""));

    let change = async {
        eventually("the listener is listed", async || {
            let listeners = get(&member, "/v1/cs/configs/listener?dataId=a&group=G").await.json();
            listeners["lisentersGroupkeyStatus"]["127.0.0.1"] == MD5_OF_363
        })
        .await;
        publish(&member, "a", "new").await;
    };
    let (changed, ()) = within(async { tokio::join!(long_poll(&member, &list, &at_once[..1]), change) }).await;
    assert_eq!(changed.text(), "a%02G%02public%01\n");
    assert_eq!(long_poll(&member, &list, &[]).await.header("probe-modify-response"), Some("a:G;"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_address_selects_the_beta_variant_only_behind_a_trusted_proxy() {
    for (trusted, expected) in [("192.0.2.0/24", "formal"), ("127.0.0.0/8", "beta")] {
        let member = Member::alone(&[("nacos.trusted_proxies", trusted)]).await;
        publish(&member, "a", "formal").await;
        let form = [("dataId", "a"), ("group", "G"), ("content", "beta")];
        assert_eq!(post(&member, CONFIGS, &[("betaIps", "192.0.2.9")], &form).await.status, 200);
        let path = format!("{CONFIGS}?dataId=a&group=G");
        let answer = member.http_with("GET", &path, &[("X-Forwarded-For", "192.0.2.9")], Vec::new()).await;
        assert_eq!(answer.text(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn namespaces_have_the_answers_of_each_http_api() {
    let member = Member::alone(&[]).await;
    let form = [("customNamespaceId", "n"), ("namespaceId", "n"), ("namespaceName", "a name")];
    for expected in ["true", "false"] {
        assert_eq!(member.http("POST", "/nacos/v1/console/namespaces", &form).await.text(), expected);
    }
    let again = member.http("POST", "/nacos/v2/console/namespace", &form).await;
    assert_eq!((again.status, &again.json()["code"]), (400, &json!(22_000)));
    let v1 = get(&member, "/v1/console/namespaces").await.json();
    assert_eq!((&v1["data"][0]["namespace"], &v1["data"][1]["namespaceShowName"]), (&json!(""), &json!("a name")));
    assert_eq!(get(&member, "/v3/admin/core/namespace/list").await.json()["data"][0]["namespace"], "public");
    assert_eq!(member.http("DELETE", "/nacos/v3/admin/core/namespace?namespaceId=n", &[]).await.status, 200);
    let gone = get(&member, "/v2/console/namespace?namespaceId=n").await;
    assert_eq!((gone.status, &gone.json()["code"]), (404, &json!(22_001)));
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_answer_and_wrong_paths_are_refused_with_the_cause() {
    let member = Member::alone(&[]).await;
    assert_eq!(get(&member, "/v1/console/health/liveness").await.text(), "OK");
    assert_eq!(get(&member, "/v2/console/health/readiness").await.json()["data"], "ok");
    assert_eq!(get(&member, "/v1/console/server/state").await.json()["auth_enabled"], "false");
    let sql = get(&member, "/v1/cs/ops/derby").await;
    assert_eq!((sql.status, &sql.json()["path"]), (404, &json!("/nacos/v1/cs/ops/derby")));
    assert!(member.http("GET", "/v1/cs/health", &[]).await.text().contains("all paths begin with /nacos"));
}
