//! Tests of the page Members and of previews, from plain values.

use admin::preview::{Preview, Quorum};
use admin::{MemberLine, MembersReport, Order, TransferReport};

use super::order::{Kind, Request};
use super::{add, confirm, list};
use crate::Context;
use crate::cluster::Snapshot;
use crate::cluster::example::{after_the_kill, answering, report, snapshot, without_quorum};
use crate::query::Query;
use crate::words::Language;

const HOSTILE: &str = "<script>\"'\u{202e}";

fn members(further: &[(&str, &str)]) -> MembersReport {
    let all = [("m1", "voter"), ("m2", "voter"), ("m3", "voter")].into_iter().chain(further.iter().copied());
    let line = |(id, (name, standing)): (u64, (&str, &str))| MemberLine {
        id,
        name: name.to_owned(),
        standing: standing.to_owned(),
        priority: 0,
        peer: format!("{name}:1"),
        client: [(name.to_owned(), name.to_owned())].into(),
        added_unix_milliseconds: 0,
    };
    let ensemble = "e".to_owned();
    let ensemble_id = "7".to_owned();
    let members = (1..).zip(all).map(line).collect();
    MembersReport { ensemble, ensemble_id, version: 1, changing: false, leader: None, about: None, members }
}

fn page(members: &MembersReport, snapshot: &Snapshot, may_change: bool) -> String {
    let status = snapshot.current().unwrap();
    list::regions(&list::Input { language: Language::English, members, snapshot, status, may_change }).into_string()
}

fn read(query: &str) -> Result<Request, String> {
    Request::read(Language::English, &Query::parse(query.as_bytes()), &["one", "two"])
}

#[track_caller]
fn assert_has(page: &str, present: &[&str], absent: &[&str]) {
    assert!(present.iter().all(|part| page.contains(part)), "one of {present:?} is missing in {page}");
    assert!(!absent.iter().any(|part| page.contains(part)), "one of {absent:?} is in {page}");
}

#[test]
fn each_member_has_the_orders_that_fit_it_and_only_for_an_operator() {
    let members = members(&[("m4", "learner"), ("m5", "joining")]);
    let snapshot = after_the_kill(Vec::new());
    let link = |kind: Kind, member| format!("order={}&amp;member={member}", kind.name());
    let offered = [link(Kind::Lead, "m3"), link(Kind::Promote, "m4"), link(Kind::Remove, "m2")];
    let absent = [link(Kind::Lead, "m2"), link(Kind::Lead, "m4"), link(Kind::Promote, "m5")];
    let shown = page(&members, &snapshot, true);
    assert_has(&shown, &offered.each_ref().map(String::as_str), &absent.each_ref().map(String::as_str));
    assert_has(&shown, &["2 healthy", "Failures tolerated</div><strong>0<", "not connected"], &["recover-majority"]);
    assert_has(&page(&members, &snapshot, false), &["m4"], &["member-preview", "member-file"]);
}

#[test]
fn without_a_quorum_the_page_has_the_recovery_and_no_order() {
    let shown = page(&members(&[]), &without_quorum(Vec::new()), true);
    let present = ["no quorum", "conclave member recover-majority --config m3.toml<", "only m1, m2 hold", "revision 4"];
    assert_has(&shown, &present, &["member-preview"]);
}

#[test]
fn a_snapshot_on_its_way_is_shown_and_names_stay_text() {
    let mut leader = report(2, &[1, 2, 3]);
    leader.transfers.push(TransferReport {
        peer: HOSTILE.to_owned(),
        sending: true,
        bytes: 1024,
        total: 4096,
        resumed: 0,
    });
    let shown = page(&members(&[(HOSTILE, "learner")]), &snapshot(vec![answering(leader)], Vec::new()), true);
    assert_has(&shown, &["1 KiB of 4 KiB", "&lt;script&gt;"], &["<script", "\u{202e}"]);
}

#[tokio::test]
async fn a_refused_form_keeps_its_entries_as_text() {
    let query = Query::parse(b"member=%22%3E%3Cb%3E%ff&port-peer=h:1&learner=on");
    let context = Context { query, ..Context::for_test(Language::Chinese) };
    let body = add::form(&context, Some("<b>")).respond(&context.viewer()).into_body();
    let shown = String::from_utf8(axum::body::to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
    assert_has(&shown, &["value=\"&quot;&gt;&lt;b&gt;\\xff\"", "value=\"h:1\"", " checked", "添加节点"], &["<b>"]);
}

#[test]
fn a_query_becomes_an_order_or_a_sentence() {
    let add = "order=add&member=+m4&port-peer=h:1+&port-admin=h:2&port-one=h:3&port-two=&port-other=h:4";
    let client = [("admin", "h:2"), ("one", "h:3")].map(|(port, at)| (port.to_owned(), at.to_owned())).into();
    let order = Order::Add { name: "m4".to_owned(), peer: "h:1".to_owned(), client, id: 0, priority: 7, learner: true };
    assert_eq!(read(&format!("{add}&priority=7&learner=on")).unwrap().order, order);
    assert_eq!(read("order=lead&member=m2").unwrap().order, Order::Lead { member: Some("m2".to_owned()) });
    for (query, part) in [
        (format!("{add}&priority=256"), "Invalid priority"),
        (add.replace("h:2", ""), "port-admin"),
        (add.replace("h:3", "%ff"), "port-one"),
        ("order=remove&member=".to_owned(), "member"),
        ("order=update&member=m1".to_owned(), "Unknown order"),
    ] {
        assert!(read(&query).unwrap_err().contains(part), "{query}");
    }
}

#[test]
fn a_preview_compares_the_quorums_and_names_each_risk() {
    let status = report(2, &[2, 3]);
    let preview = |after: &[&'static str]| Preview {
        stamp: String::new(),
        before: Quorum::of(["m1", "m2", "m3"], &status),
        after: Quorum::of(after.iter().copied(), &status),
        changes_leader: false,
        is_lag_unknown: false,
        refusal: None,
    };
    let effects = |query, preview: &Preview| {
        confirm::effects(Language::English, &read(query).unwrap(), preview, &status, "m1").into_string()
    };
    let removal = preview(&["m2", "m3"]);
    let table = confirm::comparison(Language::English, &removal).into_string();
    assert_has(&table, &["3 (m1, m2, m3)", "<strong><bdi>2 (m2, m3)", "<strong><bdi>0<"], &["no quorum"]);
    let risks =
        ["This console runs on that member", "writes stop if one more voter fails", "2 voters tolerate no more"];
    assert_has(&effects("order=remove&member=m1", &removal), &risks, &["not connected"]);
    let same = Preview { changes_leader: true, ..preview(&["m1", "m2", "m3"]) };
    assert_has(&effects("order=lead&member=m3", &same), &["m1 is not connected", "The leader changes"], &risks);
}
