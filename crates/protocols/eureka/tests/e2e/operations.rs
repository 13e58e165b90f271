//! The metrics, the view and the answers of `conclave why`.

use conclave_eureka::FRONT_END;
use frontend::view::Page;
use frontend::{MetricsPage, UnknownSubject};

use crate::{Member, instance};

fn assert_metrics(member: &Member, lines: &[&str]) {
    let mut page = MetricsPage::default();
    member.view.metrics(&mut page);
    let text = page.into_text();
    for line in lines {
        assert!(text.lines().any(|other| other == *line), "{line}: {text}");
    }
}

/// The names of all resources of a kind, read in pages of one item. `why` must know each of them.
fn names(member: &Member, kind: &str) -> Vec<String> {
    let mut start = Some(Vec::new());
    let mut names = Vec::new();
    while let Some(cursor) = start {
        let mut page = Page::new(cursor, 1);
        member.view.resources(kind, &mut page);
        for item in page.items() {
            (FRONT_END.explain)(&member.handle().view(), item.subject.as_ref().unwrap()).unwrap();
            names.push(item.name.clone());
        }
        start = page.next().map(<[u8]>::to_vec);
    }
    names
}

#[tokio::test]
async fn the_metrics_follow_each_change_and_count_unknown_renewals() {
    let member = Member::alone(&[]).await;
    for (application, id) in [("ORDERS", "a"), ("ORDERS", "b"), ("STOCK", "a")] {
        member.register(&instance(application, id)).await;
    }
    assert_metrics(&member, &["eureka_applications 2", "eureka_instances{status=\"UP\"} 3"]);
    assert_eq!(member.call("PUT", "apps/ORDERS/a/status?value=DOWN").await.status, 200);
    assert_eq!(member.call("DELETE", "apps/STOCK/a").await.status, 200);
    assert_eq!(member.call("PUT", "apps/ORDERS/b").await.status, 200);
    assert_eq!(member.call("PUT", "apps/STOCK/a").await.status, 404);
    let lines = [
        "eureka_applications 1",
        "eureka_instances{status=\"UP\"} 1",
        "eureka_instances{status=\"DOWN\"} 1",
        "eureka_requests_total{operation=\"register\",code=\"2xx\"} 3",
        "eureka_requests_total{operation=\"renew\",code=\"4xx\"} 1",
        "eureka_request_seconds_count{operation=\"renew\"} 2",
        "eureka_unknown_renewals_total 1",
    ];
    assert_metrics(&member, &lines);
}

#[tokio::test]
async fn the_pages_of_the_view_have_each_resource_once_and_why_knows_it() {
    let member = Member::alone(&[]).await;
    for (application, id) in [("A", "1"), ("A", "2/x"), ("A-B", "1"), ("AB", "0")] {
        member.register(&instance(application, id)).await;
    }
    assert_eq!(names(&member, "applications"), ["A", "A-B", "AB"]);
    assert_eq!(names(&member, "instances"), ["A/1", "A/2/x", "A-B/1", "AB/0"]);
    assert_eq!(member.view.summary().value("registered_instances"), Some(&4_u64.into()));
}

#[tokio::test]
async fn why_knows_a_cancelled_instance_in_any_namespace() {
    let member = Member::alone(&[("eureka.namespace", "dev")]).await;
    let explain = |subject: &str| (FRONT_END.explain)(&member.handle().view(), subject);
    assert!(matches!(explain("ORDERS"), Err(UnknownSubject::NotFound(_))));
    member.register(&instance("ORDERS", "a")).await;
    assert!(explain("orders/a").unwrap().answer[0].contains("UP"));
    assert!(matches!(explain("ORDERS/b"), Err(UnknownSubject::NotFound(_))));
    assert_eq!(member.call("DELETE", "apps/ORDERS/a").await.status, 200);
    let answer = explain("ORDERS/a").unwrap().answer.join(" ");
    assert!(answer.contains("is gone") && answer.contains("cancel"), "{answer}");
}

/// The manual moves a registry in this way.
#[tokio::test]
async fn an_instance_of_a_list_registers_at_another_cluster_with_its_override() {
    let old = Member::alone(&[]).await;
    let new = Member::alone(&[]).await;
    old.register(&instance("ORDERS", "a")).await;
    assert_eq!(old.call("PUT", "apps/ORDERS/a/status?value=OUT_OF_SERVICE").await.status, 200);
    let list = old.json("apps").await;
    let listed = &list["applications"]["application"][0]["instance"][0];
    new.register(listed).await;
    let renewal = format!("apps/ORDERS/a?lastDirtyTimestamp={}", listed["lastDirtyTimestamp"].as_str().unwrap());
    assert_eq!(new.call("PUT", &renewal).await.status, 200);
    let copy = new.json("apps/ORDERS/a").await;
    assert_eq!([&copy["instance"]["status"], &copy["instance"]["overriddenStatus"]], ["OUT_OF_SERVICE"; 2]);
}
