//! Tests of the syntax warning on the way to a save, and of the way back to a draft.

use super::*;

#[tokio::test]
async fn the_editor_of_a_deleted_item_offers_its_draft_and_replaces_nothing() {
    let visitor = with_key(&[b"old"]).await;
    let draft_key = |page: &str| page.split("data-key=\"").nth(1).unwrap().split('"').next().unwrap().to_owned();
    let before = visitor.get(item("edit", "a/k")).await;
    visitor.store.write(b"a/k", None);
    let editor = visitor.get(item("edit", "a/k")).await;
    assert!(editor.has("missing") && draft_key(editor.text()) == draft_key(before.text()));
    let preview = visitor.submit(&editor, "preview", &[("value", "draft")]).await;
    visitor.submit(&preview, "save", &[]).await;
    assert_eq!(stored(&visitor).unwrap(), "draft");
    assert!(visitor.submit(&editor, "preview", &[("value", "other")]).await.has("conflict"));
}

#[tokio::test]
async fn a_faulty_value_is_saved_only_after_the_user_accepts_the_warning() {
    let visitor = with_key(&[b"{}"]).await;
    let editor = visitor.get(item("edit", "a/k")).await;
    assert!(editor.text().contains(r#"<option value="json" selected>"#) && editor.text().contains("codemirror.js"));
    assert!(!visitor.get(item("item", "a/k")).await.text().contains("codemirror.js"));
    let broken = "\n<x-evil>: 1\n<x-evil>: 2";
    let preview = visitor.submit(&editor, "preview", &[("value", broken), ("syntax", "yaml")]).await;
    assert!(preview.text().contains("Invalid YAML in line 3") && !preview.text().contains("<x-evil"));
    let again = visitor.submit(&preview, "save", &[]).await;
    assert!(again.has("syntax-error"));
    assert_eq!(stored(&visitor).unwrap(), "{}");
    visitor.submit(&again, "save", &[("anyway", "on")]).await;
    assert_eq!(stored(&visitor).unwrap(), broken);

    let editor = visitor.get(page("create").with("folder", "a/")).await;
    for (name, syntax, warns) in [("b.YML", "", true), ("b.yml", "text", false), ("b", "", false)] {
        let preview = visitor.submit(&editor, "preview", &[("name", name), ("value", "[1"), ("syntax", syntax)]).await;
        assert_eq!(preview.has("syntax-error"), warns, "{name} as {syntax}");
    }
}
