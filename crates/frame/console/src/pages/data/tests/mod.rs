//! Tests of the data pages, by requests to the mounted console.

mod editor;
mod grid;
mod login;
mod store;
mod tasks;
mod visitor;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use admin::Role;
use frontend::view::browser::BrowseErrorKind;

use self::store::MARKUP;
use self::visitor::Visitor;
use crate::query::Link;
use crate::words::Language;
use crate::{Mode, Settings};

fn page(name: &'static str) -> Link {
    Link::to(name).with("protocol", "store").with("collection", "keys")
}

fn item(name: &'static str, key: impl AsRef<[u8]>) -> Link {
    page(name).with("name", key)
}

/// An operator of a store in which the key `a/k` has had these values.
async fn with_key(values: &[&[u8]]) -> Visitor {
    let visitor = Visitor::new(Settings::default()).await;
    for value in values {
        visitor.store.write(b"a/k", Some(value));
    }
    visitor
}

fn stored(visitor: &Visitor) -> Option<String> {
    visitor.store.value(b"a/k").map(|value| String::from_utf8(value).unwrap())
}

#[tokio::test]
async fn every_link_works_and_hostile_bytes_stay_text() {
    let visitor = with_key(&[]).await;
    let name = [MARKUP.as_bytes(), b"\0\r\n\xff?&=#%2f+ /../x"].concat();
    for value in [&name[..], br#"{"a":"<x-evil>"}"#, b"</textarea><x-evil>"] {
        visitor.store.write(&name, Some(value));
    }
    for language in Language::ALL {
        let mut open = vec!["data".to_owned()];
        let mut seen = BTreeSet::new();
        while let Some(link) = open.pop() {
            if link.contains("protocol=closed") || !seen.insert(link.clone()) {
                continue;
            }
            let separator = if link.contains('?') { '&' } else { '?' };
            let reply = visitor.get(format!("{link}{separator}lang={}", language.code())).await;
            assert_eq!(reply.status, 200, "{link}: {}", String::from_utf8_lossy(&reply.body));
            if !link.starts_with("download") {
                assert!(!reply.text().contains("<x-evil") && !reply.text().contains(['\0', '\r']), "{link}");
                // A field has the user's own characters, so that they return unchanged.
                assert!(link.starts_with("edit") || !reply.text().contains('\u{202e}') || reply.has("find"), "{link}");
                open.extend(reply.links());
            }
        }
        let pages: BTreeSet<&str> = seen.iter().map(|link| link.split('?').next().unwrap()).collect();
        let expected = "action create data delete delete-folder download edit history item restore sizes version";
        assert_eq!(Vec::from_iter(pages).join(" "), expected);
    }
}

#[tokio::test]
async fn an_item_with_children_leads_to_them() {
    let visitor = with_key(&[b"parent"]).await;
    assert!(!visitor.get(item("item", "a/k")).await.has("children"));
    visitor.store.write(b"a/k/child", Some(b""));
    let links = visitor.get(item("item", "a/k")).await.links();
    assert!(links.contains(&page("data").with("folder", "a/k/").to_string()), "{links:?}");
}

#[tokio::test]
async fn a_huge_name_and_a_huge_value_make_small_pages() {
    let visitor = with_key(&[&vec![b'v'; 1 << 20]]).await;
    visitor.store.write(&vec![b'<'; 1 << 20], Some(b""));
    let list = visitor.get(page("data")).await;
    assert!(list.body.len() < 40_000 && list.text().contains("The name has 1048576 bytes"), "{}", list.text());
    let shown = visitor.get(item("item", "a/k")).await;
    assert!(shown.body.len() < 100_000 && shown.has("cut"));
    let download = visitor.get(shown.link("download")).await;
    assert_eq!((download.body.len(), download.header("content-disposition")), (1 << 20, "attachment; filename=\"k\""));
    let editor = visitor.get(shown.link("edit")).await;
    assert!(editor.status == 413 && editor.text().contains("console.edit_bytes"), "{}", editor.text());
}

#[tokio::test]
async fn a_value_survives_the_editor_byte_for_byte() {
    for value in [&b"\n\na\n"[..], b"a\r\nb\r\n", b"a\r\nb\n\r", b"\0\xff\\x41", MARKUP.as_bytes(), b""] {
        let visitor = with_key(&[value]).await;
        let preview = visitor.submit(&visitor.get(item("edit", "a/k")).await, "preview", &[]).await;
        assert!(preview.text().contains("The values are equal."), "{}", preview.text());
        assert_eq!(visitor.submit(&preview, "save", &[]).await.status, 303);
        assert_eq!(visitor.get(item("download", "a/k").with("version", "2")).await.body, value);
    }
}

#[tokio::test]
async fn of_two_editors_the_second_sees_both_values_and_saves_after_a_further_preview() {
    let visitor = with_key(&[b"old"]).await;
    let editor = visitor.get(item("edit", "a/k")).await;
    let first = visitor.submit(&editor, "preview", &[("value", "first")]).await;
    let second = visitor.submit(&editor, "preview", &[("value", "second")]).await;
    assert_eq!(stored(&visitor).unwrap(), "old", "a preview writes nothing");
    assert!(visitor.get(visitor.submit(&first, "save", &[]).await.header("location")).await.has("done"));

    assert!(visitor.submit(&editor, "preview", &[]).await.has("conflict"));
    let conflict = visitor.submit(&second, "save", &[]).await;
    assert!(conflict.has("conflict") && !conflict.has("save") && conflict.text().contains("<code>first</code>"));
    assert_eq!(stored(&visitor).unwrap(), "first");
    visitor.submit(&visitor.submit(&conflict, "preview", &[]).await, "save", &[]).await;
    assert_eq!(stored(&visitor).unwrap(), "second");
}

#[tokio::test]
async fn a_refused_draft_returns_in_its_editor() {
    let visitor = with_key(&[b"old"]).await;
    let editor = visitor.get(item("edit", "a/k")).await;
    let invalid = visitor.submit(&editor, "preview", &[("value", "a\n\\q"), ("format", "escapes")]).await;
    assert!(invalid.text().contains("Line 2 has an invalid escape") && invalid.text().contains("a\n\\q</textarea>"));

    let preview = visitor.submit(&editor, "preview", &[("value", "draft")]).await;
    *visitor.store.refusal.lock().unwrap() = Some(BrowseErrorKind::OutcomeUnknown);
    let refused = visitor.submit(&preview, "save", &[]).await;
    assert!(refused.text().contains("may or may not be applied") && refused.text().contains("draft</textarea>"));
    assert!(!refused.text().contains("<x-evil"));
}

#[tokio::test]
async fn a_new_item_never_replaces_an_existing_one() {
    let visitor = with_key(&[b"old"]).await;
    let editor = visitor.get(page("create").with("folder", "a/")).await;
    let taken = visitor.submit(&editor, "preview", &[("name", "k"), ("value", "new")]).await;
    assert!(taken.has("conflict") && visitor.submit(&taken, "preview", &[]).await.has("conflict"));
    visitor.submit(&visitor.submit(&taken, "preview", &[("name", "other")]).await, "save", &[]).await;
    assert_eq!((stored(&visitor).unwrap(), visitor.store.value(b"a/other").unwrap()), ("old".into(), "new".into()));
}

#[tokio::test]
async fn a_restore_writes_the_chosen_version_and_never_deletes() {
    let visitor = with_key(&[b"one", b"two"]).await;
    let restore = |version| item("restore", "a/k").with("version", version);
    let outdated = visitor.get(restore("1")).await;
    visitor.store.write(b"a/k", None);
    assert_eq!(visitor.submit(&outdated, "restore-confirmed", &[]).await.status, 409);
    assert_eq!((visitor.get(restore("3")).await.status, visitor.get(restore("4")).await.status), (400, 404));

    assert_eq!(visitor.get(item("item", "a/k")).await.status, 404);
    let list = visitor.get(page("data").with("folder", "a/").with("deleted", "1")).await;
    let question = visitor.get(visitor.get(list.link("history")).await.link("restore")).await;
    assert_eq!(visitor.submit(&question, "restore-confirmed", &[]).await.status, 303);
    assert_eq!(stored(&visitor).unwrap(), "two");
}

#[tokio::test]
async fn a_deletion_needs_the_version_or_the_count_that_the_user_saw() {
    let visitor = with_key(&[b"one"]).await;
    let of_item = visitor.get(item("delete", "a/k")).await;
    let folder = page("delete-folder").with("folder", "a/");
    let of_folder = visitor.get(&folder).await;
    visitor.store.write(b"a/k", Some(b"two"));
    visitor.store.write(b"a/new", Some(b""));
    assert_eq!(visitor.submit(&of_item, "delete-confirmed", &[]).await.status, 409);
    for (count, status) in [("1", 409), ("2", 400), ("", 400)] {
        assert_eq!(visitor.submit(&of_folder, "delete-folder", &[("count", count)]).await.status, status);
    }
    for invalid in ["", "a"] {
        assert_eq!(visitor.get(folder.clone().with("folder", invalid)).await.status, 400);
    }
    assert_eq!(stored(&visitor).unwrap(), "two");

    visitor.submit(&visitor.get(item("delete", "a/k")).await, "delete-confirmed", &[]).await;
    assert_eq!(stored(&visitor), None);
    visitor.submit(&visitor.get(&folder).await, "delete-folder", &[("count", "1")]).await;
    assert_eq!(visitor.store.value(b"a/new"), None);
}

#[tokio::test]
async fn an_action_runs_after_its_confirmation_and_only_as_offered() {
    let visitor = with_key(&[b"old"]).await;
    let link = visitor.get(item("item", "a/k")).await.link("action");
    assert_eq!(visitor.get(format!("{link}x")).await.status, 409);
    let question = visitor.get(link).await;
    assert_eq!(stored(&visitor).unwrap(), "old");
    visitor.submit(&question, "action-confirmed", &[]).await;
    assert_eq!(visitor.store.value(b"a/k").unwrap(), b"\xff&<x-evil>");
    visitor.submit(&question, "action-confirmed", &[("input-suffix", "typed")]).await;
    assert_eq!(visitor.store.value(b"a/k").unwrap(), b"\xff&typed");
}

#[tokio::test]
async fn a_list_shows_a_display_name_and_an_item_the_type_of_its_value() {
    let visitor = with_key(&[b"old"]).await;
    let list = visitor.get(page("data").with("folder", "a/")).await;
    assert!(list.text().contains("Key &lt;x-evil"), "{}", list.text());
    assert!(visitor.get(list.link("item")).await.has("value-type"));
}

#[tokio::test]
async fn a_reader_sees_names_but_no_values() {
    let mut visitor = with_key(&[b"secret"]).await;
    visitor.cookie.clear();
    let shown = visitor.get(item("item", "a/k")).await;
    assert!(shown.has("value-hidden") && !shown.text().contains("secret") && !shown.has("edit"), "{}", shown.text());
    let search = page("data").with("find", "secret").with("mode", "values");
    let of_item = ["download", "history", "version", "edit", "restore", "delete"];
    for link in of_item.map(|name| item(name, "a/k").with("version", "1")).into_iter().chain([search]) {
        assert_eq!(visitor.get(&link).await.status, 403, "{link}");
    }
    visitor.role = Role::Monitor;
    assert_eq!(visitor.get(page("data")).await.status, 403);
}

#[tokio::test]
async fn a_user_of_a_protocol_opens_the_explanations_of_readable_items_only() {
    let mut visitor = with_key(&[b"value"]).await;
    visitor.store.write(b"a/leased", Some(b""));
    visitor.store.has_login.store(true, Ordering::Relaxed);
    visitor.role = Role::Monitor;
    visitor.cookie = String::new();
    assert_eq!(visitor.get(item("explain", "a/k")).await.status, 403);
    let typed = [("protocol", "store"), ("user", "ada"), ("password", "password")];
    let entered = visitor.submit(&visitor.get("login").await, "log", &typed).await;
    visitor.cookie = entered.header("set-cookie").split(';').next().unwrap().to_owned();

    // This console has no running member, so a page that asks for an explanation answers 503.
    assert_eq!(visitor.get(visitor.get(item("item", "a/k")).await.link("explain")).await.status, 503);
    assert_eq!(visitor.get(item("explain", "a/secret")).await.status, 403);
    assert_eq!(visitor.get(page("explain").with("subject", "subject")).await.status, 400);
    assert!(!visitor.get(item("item", "a/leased")).await.links().iter().any(|link| link.starts_with("explain")));
    assert_eq!(visitor.get(item("explain", "a/leased")).await.status, 200);
    visitor.role = Role::Reader;
    assert_eq!(visitor.get(item("explain", "a/leased")).await.status, 503);
}

#[tokio::test]
async fn read_only_mode_has_no_buttons_and_no_editor() {
    let visitor = Visitor::new(Settings { mode: Mode::See, ..Settings::default() }).await;
    visitor.store.write(b"a/k", Some(b"value"));
    for link in [page("data").with("folder", "a/"), item("item", "a/k")] {
        let reply = visitor.get(link).await;
        let changes = |link: &String| ["create", "edit", "delete", "action"].iter().any(|page| link.starts_with(page));
        assert!(reply.status == 200 && !reply.links().iter().any(changes), "{}", reply.text());
    }
    assert_eq!(visitor.get(item("edit", "a/k")).await.status, 403);
}

#[tokio::test]
async fn lists_have_pages_and_a_search_goes_on_until_it_is_stopped() {
    let visitor = with_key(&[]).await;
    for number in 0..201 {
        visitor.store.write(format!("{number:03}").as_bytes(), Some(b""));
    }
    let first = visitor.get(page("data")).await;
    let last = visitor.get(first.links().last().unwrap()).await;
    let items = |links: Vec<String>| links.iter().filter(|link| link.starts_with("item")).count();
    assert_eq!((items(first.links()), items(last.links()), last.has("next")), (200, 1, false));

    let search = page("data").with("find", "040");
    assert_eq!(visitor.get(search.clone().with("stop", "1")).await.header("refresh"), "");
    let running = visitor.get(search).await;
    let found = visitor.get(running.header("refresh").strip_prefix("1; url=").unwrap()).await;
    assert_eq!((items(found.links()), found.header("refresh")), (1, ""));
    assert!(found.text().contains("Rows read: 64"), "{}", found.text());
}

#[tokio::test]
async fn each_page_of_a_list_leads_back_to_the_one_before() {
    let visitor = with_key(&[]).await;
    for number in 0..801 {
        visitor.store.write(format!("{number:03}").as_bytes(), Some(b""));
    }
    let mut shown = visitor.get(page("data")).await;
    let mut first_rows = Vec::new();
    while shown.has("next") {
        first_rows.push(shown.link("item"));
        shown = visitor.get(shown.links().last().unwrap()).await;
    }
    assert_eq!(first_rows.len(), 4);
    while let Some(first_row) = first_rows.pop() {
        let previous = shown.links().into_iter().nth_back(shown.has("next").into());
        shown = visitor.get(previous.unwrap()).await;
        assert_eq!(shown.link("item"), first_row);
    }
    assert!(!shown.has("previous-page"));
}

#[tokio::test]
async fn a_form_acts_once_but_runs_again_after_a_refusal() {
    let visitor = with_key(&[b"old"]).await;
    let link = visitor.get(item("item", "a/k")).await.link("action");
    let question = visitor.get(&link).await;
    let send = || Box::pin(visitor.submit(&question, "action-confirmed", &[("input-suffix", "typed")]));
    *visitor.store.refusal.lock().unwrap() = Some(BrowseErrorKind::NoLeader);
    let refused = send().await;
    assert!(refused.status == 503 && refused.text().contains("typed</textarea>"), "{}", refused.text());

    *visitor.store.refusal.lock().unwrap() = None;
    let (first, second) = tokio::join!(send(), send());
    assert_eq!([first.status, second.status, send().await.status], [303; 3]);
    assert_eq!(visitor.store.versions(b"a/k").len(), 2);
    visitor.submit(&visitor.get(&link).await, "action-confirmed", &[("input-suffix", "typed")]).await;
    assert_eq!(visitor.store.versions(b"a/k").len(), 3, "a new page has a new form");
}

#[tokio::test]
async fn a_preview_that_is_sent_again_after_its_save_is_no_conflict() {
    let visitor = with_key(&[b"old"]).await;
    let editor = visitor.get(item("edit", "a/k")).await;
    let preview = || visitor.submit(&editor, "preview", &[("value", "new")]);
    visitor.submit(&preview().await, "save", &[]).await;
    assert!(visitor.get(preview().await.header("location")).await.text().contains("has this value already"));
}

#[tokio::test]
async fn a_list_shows_units_and_needs_a_served_protocol() {
    let visitor = with_key(&[b""]).await;
    assert!(visitor.get(page("data").with("folder", "a/")).await.text().contains("2 KiB"));
    for (link, status) in
        [("data?protocol=closed", 503), ("data?protocol=%FF", 404), ("item?protocol=store&collection=none", 404)]
    {
        assert_eq!(visitor.get(link).await.status, status, "{link}");
    }
}
