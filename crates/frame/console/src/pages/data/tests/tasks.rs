//! Tests of tasks, and of the choices around a list.

use std::sync::atomic::Ordering;

use admin::Role;
use frontend::view::Text;
use frontend::view::browser::accounts::{CURRENT_PASSWORD, wrong_password};
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Collection, Difference, Input, InputKind, Notice, Preview, Row, Scope,
    Sentence, Table, Task, TaskKind, TaskRequest, TaskResult,
};

use super::store::{MARKUP, Store};
use super::visitor::{Reply, Visitor};
use crate::{Mode, Settings};

const WORD: Text = Text::new("Word", "词");
const LIST: &str = "protocol=store&collection=keys&folder=a/";

const fn task(name: &'static str, scope: Scope, kind: TaskKind) -> Task {
    Task { name, title: WORD, effect: WORD, scope, kind }
}

pub(super) const COLLECTIONS: &[Collection] = &[
    Collection::new("hidden", WORD),
    Collection {
        separator: Some(b'/'),
        has_values: true,
        top_folders: Some(WORD),
        tasks: &[
            task("fill", Scope::Selection, TaskKind::Change),
            task("import", Scope::Folder, TaskKind::Change),
            task("password", Scope::Folder, TaskKind::Change),
            task("guess", Scope::Folder, TaskKind::Change),
            task("json", Scope::Folder, TaskKind::Change),
            task("export", Scope::SelectionOrFolder, TaskKind::Download),
            task("report", Scope::Folder, TaskKind::Report),
        ],
        ..Collection::new("keys", WORD)
    },
];

pub(super) fn inputs(request: &TaskRequest) -> Vec<Input> {
    let choice = InputKind::Choice(vec![("one".to_owned(), Sentence::name(MARKUP))]);
    let input = |kind| Input::new("text", WORD, kind).required().logged();
    match request.task {
        "fill" => vec![input(InputKind::Line)],
        "import" => vec![input(InputKind::File(".zip"))],
        "password" => vec![input(InputKind::Password)],
        "guess" => vec![Input::new(CURRENT_PASSWORD, WORD, InputKind::Password)],
        "json" => vec![input(InputKind::Value(Some("json".into())))],
        "report" => vec![input(choice)],
        _ => Vec::new(),
    }
}

pub(super) fn preview(store: &Store, request: &TaskRequest) -> Preview {
    let old = store.value(b"a/k").unwrap_or_default();
    let new = request.bytes("text").to_vec();
    Preview {
        notices: vec![Notice::warning(Sentence::name(MARKUP))],
        tables: vec![Table::new("rows", WORD, [Row::new(MARKUP).compare("a/k", "b/k")])],
        refusal: (new == b"refused").then(|| Sentence::name(MARKUP)),
        token: old.clone(),
        differences: if request.task == "fill" {
            vec![Difference { title: WORD.into(), old, new }]
        } else {
            Vec::new()
        },
    }
}

pub(super) fn run(store: &Store, request: &TaskRequest) -> BrowseResult<TaskResult> {
    assert_eq!(Some(&request.token), store.value(b"a/k").as_ref());
    if request.task == "export" {
        let file = Some(("a\"\r\n.zip".to_owned(), request.names.concat()));
        return Ok(TaskResult { file, ..TaskResult::default() });
    }
    if request.text(CURRENT_PASSWORD) == "wrong" {
        return Err(wrong_password());
    }
    store.write(b"a/k", Some(request.bytes("text")));
    let failure = (request.names.len() > 1).then(|| BrowseError::new(BrowseErrorKind::NoLeader, MARKUP));
    Ok(TaskResult { failure, ..TaskResult::default() })
}

async fn start(mode: Mode) -> Visitor {
    let visitor = Visitor::new(Settings { mode, edit_bytes: 1024, ..Settings::default() }).await;
    visitor.store.has_tasks.store(true, Ordering::Relaxed);
    for name in [b"a/k", b"b/k"] {
        visitor.store.write(name, Some(name));
    }
    visitor
}

fn stored(visitor: &Visitor) -> Vec<u8> {
    visitor.store.value(b"a/k").unwrap()
}

fn assert_shows(reply: &Reply, id: &str) {
    assert!(reply.status == 200 && reply.has(id) && !reply.text().contains("<x-evil"), "{id}: {}", reply.text());
}

#[tokio::test]
async fn a_task_runs_only_as_it_was_previewed() {
    let visitor = start(Mode::Change).await;
    let form = visitor.post(&format!("task-step?{LIST}&task=fill"), "pick=a/k&pick=a/k").await;
    for refused in ["", "refused", "two\nlines", &"x".repeat(4097)] {
        let page = visitor.submit(&form, "task-step", &[("input-text", refused)]).await;
        assert_shows(&page, "refusal");
        assert!(page.has("input-text") && !page.has("confirm"));
    }
    let preview = visitor.submit(&form, "task-step", &[("input-text", MARKUP)]).await;
    assert_shows(&preview, "diff");
    for other in [("input-text", "other"), ("pick", "a/other"), ("previewed", "")] {
        assert_shows(&visitor.submit(&preview, "task-confirmed", &[other]).await, "changed");
    }
    assert_eq!(visitor.submit(&preview, "task-confirmed", &[("token", "")]).await.status, 403);
    visitor.store.write(b"a/k", Some(b"meanwhile"));
    let again = visitor.submit(&preview, "task-confirmed", &[]).await;
    assert_shows(&again, "changed");
    assert_eq!(stored(&visitor), b"meanwhile");
    assert_eq!(visitor.submit(&again, "task-confirmed", &[]).await.status, 303);
    assert_eq!(stored(&visitor), MARKUP.as_bytes());
}

#[tokio::test]
async fn a_selection_is_bounded_and_a_partial_failure_is_shown() {
    let visitor = start(Mode::Change).await;
    let step = format!("task-step?{LIST}&task=fill");
    for picks in ["", "pick=b/k", &"pick=a/k&".repeat(201), &"pick=a/k&".repeat(1000)] {
        assert_eq!(visitor.post(&step, picks).await.status, 400);
    }
    let preview = visitor.post(&step, "pick=a/k&pick.hex=612fff&filled=1&input-text=new").await;
    let result = visitor.submit(&preview, "task-confirmed", &[]).await;
    assert_shows(&result, "result");
    assert_shows(&result, "refusal");
}

#[tokio::test]
async fn a_file_keeps_its_bytes_up_to_the_limit() {
    let visitor = start(Mode::Change).await;
    let step = format!("task-step?{LIST}&task=import");
    let upload = |bytes: usize| format!("filled=1&input-text={}", "%ff%0d%0a%00text".repeat(bytes / 8));
    assert_shows(&visitor.post(&step, &upload(40_968)).await, "refusal");
    let preview = visitor.post(&step, &upload(40_960)).await;
    assert_eq!(visitor.submit(&preview, "task-confirmed", &[]).await.status, 303);
    assert_eq!(stored(&visitor), b"\xff\r\n\0text".repeat(5120));
}

#[tokio::test]
async fn a_password_never_returns_and_needs_a_confidential_connection() {
    let mut visitor = start(Mode::Change).await;
    let page = format!("task?{LIST}&task=password");
    let form = visitor.get(&page).await;
    let refused = visitor.submit(&form, "task-confirmed", &[("input-text", "refused")]).await;
    assert_shows(&refused, "refusal");
    let stepped = visitor.post(&format!("task-step?{LIST}&task=password"), "filled=1&input-text=refused").await;
    assert!(!refused.text().contains("refused") && !stepped.text().contains("refused"));
    assert_eq!(visitor.submit(&form, "task-confirmed", &[("input-text", "secret")]).await.status, 303);
    visitor.address = [10, 0, 0, 9];
    assert_eq!(visitor.submit(&form, "task-confirmed", &[("input-text", "in plain")]).await.status, 403);
    assert_eq!((visitor.get(&page).await.status, stored(&visitor)), (403, b"secret".to_vec()));
}

#[tokio::test]
async fn wrong_current_passwords_count_as_failed_logins() {
    let visitor = start(Mode::Change).await;
    let guess = async |text| {
        let form = visitor.get(format!("task?{LIST}&task=guess")).await;
        visitor.submit(&form, "task-confirmed", &[("input-current_password", text)]).await
    };
    for _ in 0..Settings::default().login_attempts {
        assert_eq!(guess("right").await.status, 303);
        assert_shows(&guess("wrong").await, "refusal");
    }
    let start = std::time::Instant::now();
    assert_shows(&guess("wrong").await, "refusal");
    assert_eq!(guess("right").await.status, 303, "the address is not locked out");
    assert!(start.elapsed().as_secs() >= 1, "the address is slowed");
}

#[tokio::test]
async fn a_task_saves_a_faulty_value_only_after_the_user_accepts_the_warning() {
    let visitor = start(Mode::Change).await;
    let preview = visitor.post(&format!("task-step?{LIST}&task=json"), "filled=1&input-text=[1").await;
    assert_shows(&visitor.submit(&preview, "task-confirmed", &[]).await, "syntax-error");
    assert_eq!(stored(&visitor), b"a/k");
    assert_eq!(visitor.submit(&preview, "task-confirmed", &[("anyway", "on")]).await.status, 303);
    assert_eq!(stored(&visitor), b"[1");
}

#[tokio::test]
async fn read_only_mode_exports_and_compares_and_a_reader_does_neither() {
    let mut visitor = start(Mode::See).await;
    let offered = |list: Reply| {
        ["fill", "import", "export", "report"].map(|task| list.text().contains(&format!("data-task=\"{task}\"")))
    };
    assert_eq!(offered(visitor.get(format!("data?{LIST}")).await), [false, false, true, true]);
    for page in ["task-step", "task-download", "task-confirmed"] {
        assert_eq!(visitor.post(&format!("{page}?{LIST}&task=password"), "input-text=x").await.status, 403);
    }
    let preview = visitor.post(&format!("task-step?{LIST}&task=export"), "pick=a/k").await;
    let file = visitor.submit(&preview, "task-download", &[]).await;
    assert_eq!((file.text(), file.header("content-disposition")), ("a/k", "attachment; filename=\"a___.zip\""));
    assert_shows(&visitor.get(format!("task?{LIST}&task=report&filled=1&input-text=two")).await, "refusal");
    let report = format!("task?{LIST}&task=report&filled=1&input-text=one");
    let comparison = visitor.get(&report).await.link("compare");
    assert_shows(&visitor.get(&comparison).await, "diff");

    visitor.cookie.clear();
    assert_eq!(offered(visitor.get(format!("data?{LIST}")).await), [false; 4]);
    assert_eq!(visitor.submit(&preview, "task-download", &[]).await.status, 403);
    assert_eq!([visitor.get(report).await.status, visitor.get(comparison).await.status], [403; 2]);
}

#[tokio::test]
async fn the_route_without_a_form_token_runs_no_change() {
    let visitor = start(Mode::Change).await;
    assert_eq!(visitor.post(&format!("task-download?{LIST}&task=password"), "input-text=x").await.status, 404);
    assert_eq!(stored(&visitor), b"a/k");
}

#[tokio::test]
async fn a_top_folder_has_its_display_name_a_chooser_and_a_flat_list() {
    let visitor = start(Mode::Change).await;
    visitor.store.write(b"a/deep/item", Some(b""));
    let list = visitor.get(format!("data?{LIST}")).await;
    assert_shows(&list, "top-folders");
    assert!(list.link("item").ends_with("a/deep/item") && list.links().iter().any(|link| link.ends_with("folder=b/")));
    for page in
        ["data?folder=a/", "data?find=item", "item?name=a/k", "edit?name=a/k", "delete?name=a/k", "history?name=a/k"]
    {
        let reply = visitor.get(format!("{page}&protocol=store")).await;
        assert!(reply.text().contains("\"top-folder\"><bdi>Production &lt;x-evil"), "{page}: {}", reply.text());
    }
}

#[tokio::test]
async fn a_user_has_links_only_to_the_pages_that_it_may_open() {
    let mut visitor = start(Mode::Change).await;
    let links = [
        "href=\"data\"",
        "href=\"clients\"",
        "href=\"slow\"",
        "protocol=store",
        "protocol=closed",
        "collection=hidden",
    ];
    let shown = |page: Reply| links.map(|link| page.text().contains(link));
    assert_eq!(shown(visitor.get("data?protocol=store").await), [true, true, true, true, true, false]);
    visitor.role = Role::Monitor;
    visitor.cookie = String::new();
    assert_eq!(shown(visitor.get("login").await), [false; 6]);
    visitor.store.has_login.store(true, Ordering::Relaxed);
    let login = visitor.post("login", "protocol=store&user=app&password=any").await;
    visitor.cookie = login.header("set-cookie").split(';').next().unwrap().to_owned();
    for page in ["data", "data?protocol=store"] {
        assert_eq!(shown(visitor.get(page).await), [true, false, false, true, false, false], "{page}");
    }
}
