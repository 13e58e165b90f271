//! The pages Members and Backups by HTTP: previews, orders, and the files and commands that the pages give.

use std::fs;

use conclave_e2e::ensemble::{Ensemble, serve};
use conclave_e2e::free_addresses;
use serde_json::Value;

use super::{Visitor, etcd, link, logged};
use crate::storage::{text, wait_for_words, well};

const OUTDATED: &str = "the members changed since the preview";

/// The text between two marks, without HTML's escapes.
pub(super) fn between(page: &str, start: &str, end: &str) -> String {
    let found = page.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    let found = found.unwrap_or_else(|| panic!("no {start} in {page}")).0;
    found.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
}

pub(super) fn operator(ensemble: &Ensemble, member: &str) -> Visitor {
    let visitor = Visitor::of(ensemble, member);
    assert_eq!(visitor.open(&link(ensemble, member, &["--member", member])), 303);
    visitor
}

fn members(ensemble: &Ensemble) -> Value {
    ensemble.member_command(&["list"]).unwrap()
}

impl Visitor {
    /// Loads a page until it has this text.
    pub(super) fn wait_for(&self, page: &str, part: &str) -> String {
        wait_for_words(page, || self.get(page).1, &[part])
    }

    fn preview(&self, order: &str) -> String {
        self.wait_for(&format!("member-preview?{order}"), "id=\"confirm\"")
    }

    fn confirm(&self, preview: &str, name: &str) -> (u16, String) {
        let query = between(preview, "member-confirmed?", "\"");
        let token = between(preview, "\"token\" value=\"", "\"");
        self.post(&format!("member-confirmed?{query}"), &format!("token={token}&confirmation={name}"))
    }

    /// A new cluster changes its list by itself, when it raises its level. Only that justifies a second preview.
    fn order(&self, ensemble: &Ensemble, order: &str, name: &str) -> String {
        loop {
            let before = members(ensemble)["version"].clone();
            let (status, answer) = self.confirm(&self.preview(order), name);
            if status == 303 {
                return self.get(&between(&answer, "location: ", "\r")).1;
            }
            assert!(answer.contains(OUTDATED) && members(ensemble)["version"] != before, "{answer}");
        }
    }
}

#[test]
fn a_member_is_added_starts_with_the_file_of_the_page_and_is_removed() {
    let ensemble = Ensemble::start(1).unwrap();
    let operator = operator(&ensemble, "m1");
    let [peer, admin] = free_addresses();
    let add = format!("order=add&member=m2&port-peer={peer}&port-admin={admin}");
    assert_eq!(Visitor::of(&ensemble, "m1").get(&format!("member-preview?{add}")).0, 403);
    operator.wait_for("member-preview?order=remove&member=m1", "m1 is the only voter");
    operator.wait_for(&format!("member-preview?{}", add.replace(&peer, "nowhere")), "is not an address");

    let preview = operator.preview(&add);
    assert!(preview.contains("2 (m1, m2)") && preview.contains("m2 starts as a learner"), "{preview}");
    assert_eq!(operator.confirm(&preview, "m1").0, 400);
    ensemble.member_command(&["update", "m1", "--set", "priority=1"]).unwrap();
    let (status, answer) = operator.confirm(&preview, "m2");
    assert!(status == 409 && answer.contains(OUTDATED), "{answer}");
    assert_eq!(members(&ensemble)["members"].as_array().unwrap().len(), 1);

    let added = operator.order(&ensemble, &add, "m2");
    let file = between(added.split_once("id=\"configuration\"").unwrap().1, "<code>", "</code>");
    let config = ensemble.data().join("m2.toml");
    fs::write(&config, file).unwrap();
    let mut new = serve(&config);
    ensemble.wait_for_list("m2 as a voter", |members| members[1]["standing"] == "voter").unwrap();

    assert!(operator.order(&ensemble, "order=remove&member=m2", "m2").contains("m2 was removed"));
    assert_eq!(members(&ensemble)["members"].as_array().unwrap().len(), 1);
    new.wait_for_exit("the end of the removed member");
    logged(&ensemble, &["console change", "operator", "member remove", "m2"]);
    ensemble.stop().unwrap();
}

#[test]
fn a_preview_refuses_the_loss_of_the_quorum_and_a_lost_quorum_shows_the_recovery() {
    let mut ensemble = Ensemble::start(3).unwrap();
    ensemble.make_leader("m3").unwrap();
    let operator = operator(&ensemble, "m2");
    ensemble.kill("m1").unwrap();
    let refused = operator.wait_for("member-preview?order=remove&member=m2", "would lose its quorum");
    assert!(!refused.contains("id=\"confirm\""), "{refused}");
    assert!(operator.preview("order=remove&member=m1").contains("2 (m2, m3)"));

    ensemble.kill("m3").unwrap();
    let lost = operator.wait_for("members", "conclave member recover-majority --config m2.toml<");
    assert!(!lost.contains("member-preview"), "{lost}");
    assert!(operator.sees("backups", "accept-stale"));
    ensemble.stop().unwrap();
}

#[test]
fn the_command_and_the_download_of_the_page_backups_hold_the_last_write() {
    let mut ensemble = Ensemble::start(1).unwrap();
    // The page leaves out a member that answers late, also its own.
    Visitor::of(&ensemble, "m1").wait_for("backups", "No member keeps a continuous backup");
    let member = ensemble.member("m1").clone();
    ensemble.kill("m1").unwrap();
    let keys = "\n[backup]\nfolder = \"backup\"\nflush_interval = \"100ms\"\n";
    fs::write(&member.config, fs::read_to_string(&member.config).unwrap() + keys).unwrap();
    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    etcd(&ensemble, "put key value");
    let revision = 2;

    let visitor = Visitor::of(&ensemble, "m1");
    let folder = tempfile::tempdir().unwrap();
    let page = visitor.wait_for("backups?member=m1&at=", &format!("--at {revision} "));
    let line = between(&page, "conclave restore ", " --config MEMBER.toml");
    let data = folder.path().join("data");
    let own = ["--config", text(&member.config), "--data", text(&data)];
    let restored = well(&["restore"].into_iter().chain(line.split(' ')).chain(own).collect::<Vec<_>>());
    assert!(restored.contains(&format!("restored revision {revision} ")), "{restored}");
    assert!(visitor.sees("backups?member=m1&at=1000000", "does not hold this moment"));
    assert_eq!(visitor.post("backup-download", "").0, 403);

    let operator = operator(&ensemble, "m1");
    let file = folder.path().join("download");
    let form = format!("token={}", between(&operator.get("backups").1, "\"token\" value=\"", "\""));
    assert_eq!(
        operator.curl(&format!("{}backup-download", operator.base), &["-d", &form, "-o", text(&file)], "").0,
        200
    );
    let answer = fs::read(&file).unwrap();
    fs::write(&file, &answer[answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4..]).unwrap();
    assert!(well(&["snapshot", "verify", text(&file)]).contains(&format!("OK, revision {revision},")));
    ensemble.stop().unwrap();
}
