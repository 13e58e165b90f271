//! The tasks of configurations and namespaces: policies, stale previews, rights, limits and hostile names.

use frontend::view::browser::{Preview, Scope, TaskRequest, TaskResult};

use super::*;

const PROD: &str = "7f3c1b52";

/// `target` is a folder or an item.
fn request(task: &'static str, target: &str, inputs: &[(&'static str, &str)]) -> TaskRequest {
    let inputs = inputs.iter().map(|(name, text)| (*name, text.as_bytes().to_vec())).collect();
    let (folder, names) = if target.ends_with('/') || target.is_empty() {
        (target.into(), vec![])
    } else {
        (vec![], vec![target.into()])
    };
    TaskRequest { task, folder, names, inputs, ..TaskRequest::default() }
}

fn marking(request: TaskRequest, names: &[&str]) -> TaskRequest {
    TaskRequest { names: names.iter().map(|name| name.as_bytes().to_vec()).collect(), ..request }
}

/// Each table as `NAME: ROW ROW`.
fn tables(preview: &Preview) -> Vec<String> {
    preview.tables.iter().flat_map(|table| &table.rows).for_each(|row| assert_labels(&row.fields));
    let names = |rows: &[Row]| rows.iter().map(|row| text(&row.name)).collect::<Vec<_>>().join(" ");
    preview.tables.iter().map(|table| format!("{}: {}", table.name, names(&table.rows))).collect()
}

fn warnings(entry: &Entry) -> Vec<&str> {
    entry
        .notices
        .iter()
        .filter(|notice| notice.severity.is_some())
        .map(|notice| notice.sentence.english.as_str())
        .collect()
}

impl Console {
    fn preview(&self, request: &TaskRequest) -> Result<Preview, BrowseErrorKind> {
        self.browser.inputs(&self.caller, CONFIGS, request).map_err(|error| error.kind)?;
        self.browser.preview(&self.caller, CONFIGS, request).map_err(|error| error.kind)
    }

    /// The request with the token of its preview.
    fn confirmed(&self, request: TaskRequest) -> TaskRequest {
        TaskRequest { token: self.preview(&request).unwrap().token, ..request }
    }

    async fn run(&self, request: TaskRequest) -> Result<TaskResult, BrowseErrorKind> {
        self.browser.run(&self.caller, CONFIGS, request).await.map_err(|error| error.kind)
    }

    async fn perform(&self, request: TaskRequest) -> TaskResult {
        let result = self.run(self.confirmed(request)).await.unwrap();
        assert_eq!(result.failure, None);
        result
    }

    async fn set(&self, name: &str, content: &str) {
        self.put(name, content, self.read(CONFIGS, name).ok().as_ref().map(|entry| entry.version.as_str()))
            .await
            .unwrap();
    }

    fn content(&self, name: &str) -> Option<String> {
        self.read(CONFIGS, name).ok()?.value.as_deref().map(text)
    }
}

/// A member with the empty namespace `prod`.
async fn with_prod(keys: &[(&str, &str)]) -> (Member, Console) {
    let member = Member::alone(keys).await;
    let console = Console::operator(&member);
    console.perform(request("create_namespace", "", &[("name", "prod"), ("id", PROD)])).await;
    (member, console)
}

#[tokio::test]
async fn the_name_of_a_namespace_stands_for_its_id_unless_that_is_in_use_or_ambiguous() {
    let (member, console) = with_prod(&[]).await;
    for collection in [CONFIGS, "services"] {
        assert_eq!(console.names(collection, folder("")), ["public/".to_owned(), format!("{PROD}/")]);
        assert_eq!(console.names(collection, Query { prefix: "7f".into(), ..folder("") }), [format!("{PROD}/")]);
    }
    let new_item = |name: &str| console.browser.new_item(&console.caller, CONFIGS, name.as_bytes()).unwrap();
    assert_eq!((warnings(&new_item("prod/G/a")).len(), warnings(&new_item("prd/G/a")).len()), (0, 1));
    console.set("prod/G/a", "meant").await;
    assert_eq!(ok(&member, &format!("GET /v1/cs/configs?dataId=a&group=G&tenant={PROD}"), &[]).await, "meant");
    assert_eq!(console.names(CONFIGS, Query { is_flat: true, ..folder("prod/") }), ["prod/G/a"]);

    // A client uses the name as an ID. Its item is another one, also after its deletion.
    ok(&member, "POST /v1/cs/configs?dataId=a&group=G&tenant=prod&content=stray", &[]).await;
    assert!(warnings(&console.read(CONFIGS, "prod/G/a").unwrap())[1].contains(PROD));
    console.delete("prod/G/a", &console.version("prod/G/a")).await.unwrap();
    assert_eq!(console.content("prod/G/a"), None);

    for _ in 0..2 {
        console.perform(request("create_namespace", "", &[("name", "twin")])).await;
    }
    assert_eq!(warnings(&new_item("twin/G/a")).len(), 3);
    for (id, kind) in [(PROD, Conflict), ("public", Conflict), ("a/b", Invalid)] {
        assert_eq!(console.preview(&request("create_namespace", "", &[("name", "x"), ("id", id)])), Err(kind));
    }
    assert_eq!(console.preview(&request("delete_namespace", "public", &[])), Err(Invalid));
}

#[tokio::test]
async fn details_are_replaced_and_removed_and_the_content_stays() {
    let (member, console) = with_prod(&[]).await;
    publish(&member, &[("content", "a: 1"), ("config_tags", "old"), ("appName", "shop"), ("encryptedDataKey", "k")])
        .await;
    let edit = request("edit_details", APP, &[("type", "yaml"), ("description", "new")]);
    let stale = console.confirmed(edit.clone());
    assert_eq!(console.perform(edit).await.notices, []);
    assert_eq!(console.run(stale).await, Err(Conflict));
    let stored = ok(&member, &format!("GET {APP_PATH}&show=all"), &[]).await;
    let shown = ["content", "type", "desc", "configTags", "appName", "encryptedDataKey"];
    assert_eq!(shown.map(|name| stored[name].as_str().unwrap_or_default()), ["a: 1", "yaml", "new", "", "", "k"]);
    let create = |data_id| request("create", "public/", &[("group", "G"), ("data_id", data_id), ("content", "x")]);
    assert_eq!([create("app"), create("a@beta")].map(|create| console.preview(&create)), [Err(Conflict), Err(Invalid)]);
}

#[tokio::test]
async fn a_clone_and_an_import_do_what_their_preview_says_under_each_policy() {
    for task in ["clone", "import"] {
        let (_member, console) = with_prod(&[]).await;
        for (name, content) in
            [("public/G/a", "1"), ("public/G/b", "2"), ("public/G/c", "3"), ("prod/G/a", "1"), ("prod/G/b", "own")]
        {
            console.set(name, content).await;
        }
        let zip = console.perform(request("export", "public/", &[])).await.file.unwrap().1;
        let copy = |policy| {
            let folder = if task == "clone" { "public/" } else { "prod/" };
            let mut request = request(task, folder, &[("namespace", PROD), ("policy", policy)]);
            request.inputs.push(("file", zip.clone()));
            request
        };
        let [abort, skip, overwrite] =
            ["abort", "skip", "overwrite"].map(|policy| console.preview(&copy(policy)).unwrap());
        assert_eq!(tables(&abort), ["conflicts: G/a G/b", "new: G/c"]);
        assert_eq!(tables(&skip), ["new: G/c", "skipped: G/b", "equal: G/a"]);
        assert_eq!(tables(&overwrite), ["overwritten: G/b", "new: G/c", "equal: G/a"]);
        assert_eq!([text(&overwrite.differences[0].old), text(&overwrite.differences[0].new)], ["own", "2"]);
        assert_eq!(console.run(console.confirmed(copy("abort"))).await, Err(Conflict));

        let stale = console.confirmed(copy("overwrite"));
        console.set("prod/G/b", "newer").await;
        assert_eq!((console.run(stale).await, console.content("prod/G/c")), (Err(Conflict), None));
        for (policy, changed, content) in [("skip", "c", "newer"), ("overwrite", "b", "2")] {
            assert_eq!(console.perform(copy(policy)).await.changed, [format!("{PROD}/G/{changed}").into_bytes()]);
            assert_eq!(console.content("prod/G/b").unwrap(), content);
        }
        assert!(console.preview(&copy("overwrite")).unwrap().refusal.is_some());
    }
}

#[tokio::test]
async fn a_clone_keeps_an_encrypted_content_readable_and_warns_before_it_replaces_one() {
    let (member, console) = with_prod(&[]).await;
    ok(&member, "POST /v1/cs/configs?dataId=cipher-aes-a&group=G&content=x&encryptedDataKey=k", &[]).await;
    console.set("public/G/plain", "1").await;
    let clone = |from, to| {
        let inputs = [("namespace", "public"), ("policy", "overwrite"), ("data_id", to)];
        marking(request("clone", "public/", &inputs), &[from])
    };
    for name in ["b", "cipher-sm4-b"] {
        assert_eq!(console.preview(&clone("public/G/cipher-aes-a", name)), Err(Invalid));
    }
    console.perform(clone("public/G/cipher-aes-a", "cipher-aes-b")).await;
    let notices = console.preview(&clone("public/G/plain", "cipher-aes-b")).unwrap().notices;
    assert!(notices[1].sentence.english.starts_with("Encrypted targets"), "{notices:?}");
}

#[tokio::test]
async fn a_selection_is_bounded_and_a_changed_one_is_not_cloned_or_deleted() {
    let (_member, console) = with_prod(&[("nacos.max_zip_entries", "2")]).await;
    let names = ["public/G/a", "public/H/a", "public/H/b"];
    for name in names {
        console.set(name, "1").await;
    }
    assert_eq!(console.preview(&request("export", "public/", &[])), Err(TooLarge));
    assert_eq!(tables(&console.preview(&request("export", "public/H/", &[])).unwrap()), ["configurations: H/a H/b"]);
    let clone = |namespace, group| {
        marking(
            request("clone", "public/", &[("namespace", namespace), ("policy", "skip"), ("group", group)]),
            &names[..2],
        )
    };
    for refused in [clone(PROD, "ONE"), clone("unknown", ""), request("delete_selection", "public/", &[])] {
        assert_eq!(console.preview(&refused), Err(Invalid));
    }
    let delete = marking(request("delete_selection", "public/", &[]), &names[..2]);
    let stale = [clone(PROD, ""), delete.clone()].map(|request| console.confirmed(request));
    console.set(names[1], "2").await;
    for request in stale {
        assert_eq!(console.run(request).await, Err(Conflict));
    }
    assert_eq!(console.perform(delete).await.changed.len(), 2);
    assert_eq!(names.map(|name| console.content(name).is_some()), [false, false, true]);
}

#[tokio::test]
async fn a_gray_release_is_noticed_and_only_its_previewed_content_is_promoted() {
    let (member, console) = with_prod(&[]).await;
    publish(&member, &[("content", "formal"), ("type", "yaml"), ("desc", "kept")]).await;
    let gray = |task, addresses, content| request(task, APP, &[("addresses", addresses), ("content", content)]);
    assert_eq!(console.preview(&gray("start_gray", " , ", "for all")), Err(Invalid));
    console.perform(gray("start_gray", "127.0.0.7", "first")).await;
    assert!(warnings(&console.read(CONFIGS, APP).unwrap())[0].contains("127.0.0.7"));
    assert_eq!(ok(&member, &format!("GET {APP_PATH}"), &[]).await, "formal");
    assert_eq!(console.preview(&gray("start_gray", "127.0.0.8", "other")), Err(Conflict));

    let stale = ["promote_gray", "stop_gray"].map(|task| console.confirmed(request(task, APP, &[])));
    console.perform(gray("change_gray", "127.0.0.1", "second")).await;
    for request in stale {
        assert_eq!(console.run(request).await, Err(Conflict));
    }
    assert_eq!(ok(&member, &format!("GET {APP_PATH}"), &[]).await, "second");
    console.perform(request("promote_gray", "public/G/app@beta", &[])).await;
    let entry = console.read(CONFIGS, APP).unwrap();
    assert_eq!((console.content(APP).unwrap(), field(&entry.fields, "description")), ("second".into(), "kept".into()));
    assert_eq!((entry.notices, console.content("public/G/app@beta")), (vec![], None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_reads_its_source_writes_its_target_and_shows_no_unreadable_content() {
    let member = Member::alone(&[LOGINS]).await;
    let (admin, _) = create_users(&member).await;
    let as_admin = async |request: &str| ok(&member, &format!("{request}&accessToken={admin}"), &[]).await;
    as_admin("POST /v1/cs/configs?dataId=a&group=G&content=hidden").await;
    as_admin("POST /v1/console/namespaces?customNamespaceId=dev&namespaceName=Development").await;
    let mut console = Console::operator(&member);
    console.log_in("app", "secret").await.unwrap();
    let clone = |from, to| request("clone", from, &[("namespace", to), ("policy", "overwrite")]);
    assert_eq!(console.browser.folder(&console.caller, CONFIGS, b"dev/").unwrap().tasks, ["export", "compare"]);
    assert_eq!(console.run(clone("dev/", "public")).await, Err(NotAllowed));

    as_admin("POST /v1/auth/permissions?role=team&resource=:G:*&action=w").await;
    for refused in [
        clone("public/", "public"),
        clone("dev/", "dev"),
        marking(request("export", "public/", &[]), &["public/G/a"]),
        marking(request("delete_selection", "dev/", &[]), &["dev/G/a"]),
        request("start_gray", "public/G/a", &[("addresses", "127.0.0.7"), ("content", "x")]),
        request("edit_details", "dev/G/a", &[]),
        request("create_namespace", "", &[("name", "own")]),
    ] {
        assert_eq!((console.preview(&refused), console.run(refused).await), (Err(NotAllowed), Err(NotAllowed)));
    }
    assert_eq!(console.preview(&request("compare", "dev/", &[("namespace", "public")])), Err(NotAllowed));
    let preview = console.preview(&clone("dev/", "public")).unwrap();
    assert_eq!((tables(&preview), preview.differences), (vec!["overwritten: G/a".to_owned()], vec![]));
    console.perform(clone("dev/", "public")).await;
    assert_eq!(as_admin("GET /v1/cs/configs?dataId=a&group=G").await, "one");
}

#[tokio::test]
async fn no_name_or_input_makes_a_task_panic_and_none_runs_without_its_token() {
    let (member, console) = with_prod(&[]).await;
    console.set(APP, "kept").await;
    let long = "长".repeat(2000);
    let revision = member.handle().view().revision();
    let hostile = ["", "/", "//", "\0/", "public/\0/", "public/G/H/", "public/", "prod/", " /", "<b>/G/a", APP, &long];
    let tasks =
        console.browser.collections().iter().filter(|collection| [CONFIGS, "namespaces"].contains(&collection.name));
    for task in tasks.flat_map(|collection| collection.tasks) {
        for (target, typed) in
            hostile.iter().flat_map(|target| ["", "\0", "public", &long].map(|typed| (target, typed)))
        {
            let inputs = ["namespace", "group", "data_id", "file", "addresses", "content", "id", "name"]
                .map(|name| (name, typed));
            let mut request = request(task.name, target, &[&inputs[..], &[("policy", "overwrite")]].concat());
            request.token = b"no preview has this".into();
            if task.scope == Scope::Selection {
                request.names.push(format!("{target}{typed}").into());
            }
            _ = console.preview(&request);
            assert_ne!(console.run(request).await.err(), Some(BrowseErrorKind::Unavailable), "{} panics", task.name);
            console.browser.folder(&console.caller, CONFIGS, target.as_bytes()).unwrap();
        }
    }
    for folder in hostile.map(folder) {
        console.names(CONFIGS, folder);
    }
    assert_eq!(member.handle().view().revision(), revision);
}
