//! Tests of the checks before each page, by requests to the mounted console.

use admin::{Connection, Mount, Role};
use axum::http::{HeaderMap, Method, header};
use frontend::isolation::scoped_runtime::ScopedRuntime;
use frontend::view::browser::Login;
use tower_service::Service as _;

use super::*;
use crate::login::{Session, Staff};
use crate::words::Language;
use crate::{LINK_PATH, LinkReport, Mode, Settings};

/// A browser with one cookie.
struct Visitor {
    mount: Arc<dyn Mount>,
    role: Role,
    address: &'static str,
    cookie: String,
}

struct Reply {
    status: u16,
    headers: HeaderMap,
    text: String,
}

async fn echo(context: Context) -> Answer {
    let token = context.viewer().form_token.unwrap_or_default();
    Ok(context.form.text("value").map_or(token, str::to_owned).into_response())
}

async fn fail(_: Context) -> Answer {
    panic!("a page has a bug");
}

impl Visitor {
    fn new(mode: Mode) -> Visitor {
        let mut routes = table();
        routes.page("test-token", Need::Monitor, echo);
        routes.page("test-names", Need::Reader, echo);
        routes.page("test-panic", Need::Monitor, fail);
        routes.change("test-change", Need::Data, echo);
        let console = Console::for_test(Settings { mode, edit_bytes: 1024, ..Settings::default() });
        let runtime = ScopedRuntime::start(&crate::console::scope(), Some(1)).unwrap();
        let mount = mount(console, &routes, runtime);
        Visitor { mount, role: Role::Monitor, address: "127.0.0.1:5", cookie: String::new() }
    }

    fn request(&self, method: Method, path: &str, headers: &[(&'static str, &str)], body: &str) -> Request {
        let connection = Connection { address: self.address.parse().unwrap(), role: self.role, is_encrypted: false };
        let request = Request::builder().method(method).uri(path).extension(connection);
        let mut request = request.body(Body::from(body.to_owned())).unwrap();
        for (name, value) in [("host", "10.0.0.1:7281"), ("cookie", self.cookie.as_str())].iter().chain(headers) {
            request.headers_mut().insert(*name, value.parse().unwrap());
        }
        request
    }

    async fn send(&self, method: Method, path: &str, headers: &[(&'static str, &str)], body: &str) -> Reply {
        call(self.mount.pages(), self.request(method, path, headers, body)).await
    }

    async fn get(&self, path: &str) -> Reply {
        self.send(Method::GET, path, &[], "").await
    }

    async fn post(&self, name: &str, form: &str) -> Reply {
        self.send(Method::POST, &format!("/console/{name}"), &[], form).await
    }

    async fn link(&self) -> String {
        let order =
            self.request(Method::POST, LINK_PATH, &[("content-type", "application/json")], r#"{"seconds":3600}"#);
        let reply = call(self.mount.operator_routes(), order).await;
        format!("/{}", serde_json::from_str::<LinkReport>(&reply.text).unwrap().path)
    }

    /// Returns the token of the session's forms.
    async fn enter(&mut self) -> String {
        let reply = self.get(&self.link().await).await;
        self.cookie = reply.header("set-cookie").split(';').next().unwrap().to_owned();
        self.get("/console/test-token").await.text
    }
}

impl Reply {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

async fn call(mut router: Router, request: Request) -> Reply {
    let Ok(response) = router.call(request).await;
    let (head, body) = response.into_parts();
    let text = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().to_vec()).unwrap();
    Reply { status: head.status.as_u16(), headers: head.headers, text }
}

fn changes() -> Vec<&'static str> {
    let all = table().0.into_iter().filter(|route| route.kind == Kind::Change);
    all.map(|route| route.name).chain(["test-change"]).collect()
}

#[tokio::test]
async fn pages_are_found_below_any_prefix_and_redirects_are_relative() {
    let visitor = Visitor::new(Mode::Change);
    for (path, status, location) in [
        ("/", 303, "console/"),
        ("/a/b/console", 303, "console/"),
        ("/a/b/console/?lang=zh", 303, "overview?lang=zh"),
        ("/console/login", 200, ""),
        ("/console/x/console/login?next=why", 200, ""),
        ("/a/console/console.css", 200, ""),
        ("/console/no-such-page", 404, ""),
        ("/console/test-change", 404, ""),
        ("/console/login/below", 404, ""),
        ("/console/%ff%00?%ff=%", 404, ""),
        ("/status", 404, ""),
        ("/console/test-panic", 500, ""),
    ] {
        let reply = visitor.get(path).await;
        assert_eq!((reply.status, reply.header("location")), (status, location), "{path}");
        assert!(reply.header("content-security-policy").starts_with("default-src 'none';"), "{path}");
        assert_eq!((reply.header("x-content-type-options"), reply.header("cache-control")), ("nosniff", "no-store"));
    }
    let takes = |path, accept| {
        visitor.mount.takes(&visitor.request(Method::GET, path, &[("accept", accept)], "").into_parts().0)
    };
    assert!(takes("/", "text/html,*/*") && takes("/a/console/why", "*/*"));
    assert!(!takes("/", "*/*") && !takes("/status", "text/html") && !takes(LINK_PATH, "*/*"));
    assert!(!LINK_PATH.starts_with("/console"), "a proxy's rule for the console may lack the last slash");
}

#[tokio::test]
async fn a_link_opens_one_session_and_the_logout_ends_it() {
    let mut visitor = Visitor::new(Mode::Change);
    assert_eq!(visitor.get("/console/test-names").await.status, 403);
    let link = visitor.link().await;
    assert_eq!(visitor.send(Method::HEAD, &link, &[], "").await.header("set-cookie"), "");
    let entered = visitor.get(&link).await;
    assert_eq!((entered.status, entered.header("location")), (303, "overview"));
    assert!(entered.header("set-cookie").ends_with("; HttpOnly; SameSite=Strict"));
    let again = visitor.get(&link).await;
    assert_eq!((again.status, again.header("set-cookie")), (403, ""));

    let token = visitor.enter().await;
    assert_eq!(visitor.post("logout", "token=other").await.status, 403);
    assert_eq!(visitor.get("/console/test-names").await.status, 200);
    assert!(visitor.post("logout", &format!("token={token}")).await.header("set-cookie").contains("Max-Age=0"));
    assert_eq!(visitor.get("/console/test-names").await.status, 403, "the server forgets the session");
}

#[tokio::test]
async fn a_user_with_a_session_reaches_the_login_page_and_gets_back_from_it() {
    let mut visitor = Visitor::new(Mode::Change);
    assert!(!visitor.get("/console/login?next=slow").await.text.contains(r#"id="go-on""#));
    visitor.enter().await;
    assert!(visitor.get("/console/login?next=slow").await.text.contains(r#"id="go-on" href="slow""#));
    assert!(visitor.get("/console/why").await.text.contains(r#"id="user" href="login?next=why""#));
}

#[tokio::test]
async fn read_only_mode_refuses_every_change_of_an_operator() {
    let mut visitor = Visitor::new(Mode::See);
    let token = visitor.enter().await;
    for name in changes() {
        let reply = visitor.post(name, &format!("token={token}")).await;
        assert!(reply.status == 403 && reply.text.contains("the console is read-only"), "{name}");
    }
}

#[tokio::test]
async fn every_change_needs_a_session_and_its_token() {
    let mut visitor = Visitor { role: Role::Operator, ..Visitor::new(Mode::Change) };
    let head = |visitor: &Visitor| visitor.request(Method::POST, "/console/test-change", &[], "").into_parts().0;
    assert_eq!(visitor.mount.body_limit(&head(&visitor)), 0);
    for name in changes() {
        let reply = visitor.post(name, "token=").await;
        assert!(reply.status == 403 && reply.text.contains("a change needs a login"), "{name}");
    }
    let stale = visitor.enter().await;
    let token = visitor.enter().await;
    for name in changes() {
        for form in [String::new(), "token=".to_owned(), format!("token={stale}")] {
            let reply = visitor.post(&format!("{name}?token={token}"), &form).await;
            assert!(reply.status == 403 && reply.text.contains("belongs to another login"), "{name} {form}");
        }
    }
    assert_eq!(visitor.post("test-change", &format!("token={token}&value=a+%C3%BC")).await.text, "a ü");
    let limit = visitor.mount.body_limit(&head(&visitor));
    assert_eq!(visitor.post("test-change", &format!("token={token}&value={}", "a".repeat(limit))).await.status, 413);
}

#[tokio::test]
async fn only_a_session_may_send_a_file_and_a_larger_one_is_told_the_limit() {
    let mut visitor = Visitor { role: Role::Operator, ..Visitor::new(Mode::Change) };
    let limit = |visitor: &Visitor, route: &str| {
        visitor.mount.body_limit(&visitor.request(Method::POST, &format!("/console/{route}"), &[], "").into_parts().0)
    };
    assert_eq!(limit(&visitor, "task-step"), 0);
    visitor.enter().await;
    for route in ["task-step", "task-confirmed"] {
        assert!(limit(&visitor, route) > limit(&visitor, "test-change"));
        let reply = visitor.post(route, &"a".repeat(limit(&visitor, route) + 1)).await;
        assert!(reply.status == 413 && reply.text.contains("a file may have 40"), "{}", reply.text);
    }
}

#[tokio::test]
async fn another_site_may_link_to_a_page_but_not_load_it_or_send_a_form() {
    let mut visitor = Visitor::new(Mode::Change);
    let form = format!("token={}", visitor.enter().await);
    let site = "sec-fetch-site";
    let navigate = ("sec-fetch-mode", "navigate");
    let cases: [(&[_], u16, u16); 11] = [
        (&[], 200, 200),
        (&[("origin", "http://10.0.0.1:7281")], 200, 200),
        (&[("origin", "https://ops.example.org"), (site, "same-origin")], 200, 200),
        (&[("origin", "http://ops.example.org"), ("x-forwarded-host", "ops.example.org")], 200, 200),
        (&[("host", "conclave.example.org")], 200, 200),
        (&[(site, "cross-site"), navigate], 200, 403),
        (&[(site, "same-site"), navigate], 200, 403),
        (&[(site, "cross-site"), ("sec-fetch-mode", "no-cors")], 403, 403),
        (&[("origin", "http://10.0.0.1:8080")], 403, 403),
        (&[("origin", "null")], 403, 403),
        (&[("host", "rebound.example.net"), (site, "same-origin")], 403, 403),
    ];
    for (headers, page, change) in cases {
        assert_eq!(visitor.send(Method::GET, "/console/test-token", headers, "").await.status, page, "{headers:?}");
        assert_eq!(
            visitor.send(Method::POST, "/console/test-change", headers, &form).await.status,
            change,
            "{headers:?}"
        );
    }
}

#[tokio::test]
async fn a_password_over_plain_text_from_another_machine_is_refused() {
    let form = "protocol=one&user=u&password=p";
    let remote = Visitor { address: "10.0.0.9:5", ..Visitor::new(Mode::Change) }.post("login", form).await;
    assert!(remote.status == 403 && remote.text.contains("not encrypted"), "{}", remote.text);
    assert!(!remote.headers.contains_key(header::SET_COOKIE));
    let local = Visitor::new(Mode::Change).post("login", form).await;
    assert!(local.status == 404 && local.text.contains("unknown protocol"), "{}", local.text);
}

#[test]
fn a_login_gives_rights_only_to_its_protocol_and_only_if_it_is_verified() {
    let operator = Context::for_test(Language::English);
    let with = |role, is_verified: Option<bool>| {
        let login = |is_verified| Login { user: "u".to_owned(), token: Vec::new(), is_verified };
        let session = is_verified.map(|one| Session::with_login(None, "one", login(one), std::time::Instant::now()));
        Context { session: session.map(Arc::new), client: Client { role, ..operator.client }, ..operator.clone() }
    };
    // Names, values, changes; then clients, and changes of members.
    let rights = |context: &Context, protocol| {
        let callers = [context.caller(protocol), context.value_caller(protocol), context.changing_caller(protocol)];
        let all =
            callers.iter().map(Result::is_ok).chain([context.allows(Need::Reader), context.allows(Need::Operator)]);
        all.map(|has| if has { '+' } else { '-' }).collect::<String>()
    };
    assert_eq!(rights(&with(Role::Monitor, None), "one"), "-----");
    assert_eq!(rights(&with(Role::Reader, None), "one"), "+--+-");
    assert_eq!(rights(&with(Role::Operator, None), "one"), "++-+-");
    assert_eq!(rights(&with(Role::Monitor, Some(true)), "one"), "+++--");
    assert_eq!(rights(&with(Role::Monitor, Some(true)), "other"), "-----");
    assert_eq!(rights(&with(Role::Reader, Some(false)), "one"), "+--+-");
    assert_eq!(rights(&with(Role::Operator, Some(false)), "one"), "++-+-");
    assert_eq!(rights(&operator, "one"), "+++++");
}

#[test]
fn a_single_login_opens_no_change_and_no_value_for_a_reader() {
    let before = Context::for_test(Language::English);
    let console = Console::for_test(Settings { has_single_login: true, ..Settings::default() });
    let operator = Context { console, ..before.clone() };
    // Names, values and changes.
    let sees_all = |context: &Context| {
        let callers = [context.caller("one"), context.value_caller("one"), context.changing_caller("one")];
        callers.map(|caller| caller.is_ok_and(|caller| caller.sees_all))
    };
    assert_eq!(sees_all(&before), [false; 3]);
    assert_eq!(sees_all(&operator), [true, true, false]);

    let ends = std::time::Instant::now();
    let reader = Session::of_staff(None, Staff { role: Role::Reader, ..Staff::operator() }, ends);
    let login = Login { user: "u".to_owned(), token: Vec::new(), is_verified: true };
    let with_login = Session::with_login(Some(&reader), "one", login, ends);
    let with = |session| Context { session: Some(Arc::new(session)), ..operator.clone() };
    assert_eq!(sees_all(&with(reader)), [true, false, false]);
    assert_eq!(sees_all(&with(with_login)), [false; 3]);
    let client = Client { role: Role::Operator, ..operator.client };
    assert_eq!(sees_all(&Context { session: None, client, ..operator }), [false; 3]);
}

#[test]
fn a_console_without_tls_takes_no_certificate() {
    let mut settings = Settings { listen: vec!["127.0.0.1:7282".to_owned()], is_tls_off: true, ..Settings::default() };
    assert_eq!(settings.check(), [""; 0]);
    settings.tls.certificate = Some("console.pem".to_owned());
    assert!(settings.check().iter().any(|found| found.starts_with("console.tls_mode")));
}
