//! Set-up of the tests of daily jobs: one member with logins to Nacos and etcd, an audit file, and one browser.

use std::fmt::Write as _;
use std::path::PathBuf;

use conclave_e2e::browser::Browser;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::nacos;
use serde_json::{Value, json};
use test_kit::wait_until;

/// The password of all users: `nacos` and `root`, and `viewer`, who may only read in both protocols.
pub(super) const PASSWORD: &str = "Jobs-secret-1";

/// No stall of the machine may end a login.
const LONG_LOGINS: [&str; 1] = ["etcd.token_ttl=1h"];

/// The fields end in this order.
pub(super) struct Jobs {
    pub(super) browser: Browser,
    pub(super) ensemble: Ensemble,
    nacos: nacos::http::Client,
    token: String,
    folder: tempfile::TempDir,
}

/// A text as a value of a query.
pub(super) fn encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |mut all, byte| {
        write!(all, "%{byte:02x}").unwrap();
        all
    })
}

impl Jobs {
    /// The browser has an operator's session, and no login to a protocol. Nacos's `viewer` may read the namespace `public`.
    pub(super) fn start(settings: &[&str]) -> Jobs {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("password"), PASSWORD).unwrap();
        let files = [("nacos.admin_password_file", "password"), ("audit.file", "audit")];
        let files = files.map(|(key, file)| format!("{key}={}", folder.path().join(file).display()));
        let own = [&files[0], &files[1], "console.login_attempts=100"];
        let ensemble = Ensemble::start_with(1, &[&own[..], &LONG_LOGINS, settings].concat()).unwrap();
        let nacos = nacos::http::Client::new(&ensemble.member("m1").nacos);
        let token = wait_until("a login to Nacos", || nacos.login(PASSWORD).map_err(|error| error.to_string()));
        let mut browser = Browser::start().unwrap();
        // Chromium does not know the CA of a test.
        browser.devtools("Security.setIgnoreCertificateErrors", &json!({ "ignore": true })).unwrap();
        // A cluster whose admin address needs an account prints no one-time link.
        match ensemble.fact("console").unwrap() {
            base if base.ends_with('/') => browser.use_console(base),
            link => browser.enter(link).unwrap(),
        }
        // The first page would go on asking the admin address.
        browser.freeze().unwrap();
        let jobs = Jobs { browser, ensemble, nacos, token, folder };
        jobs.nacos("POST", &format!("/v1/auth/users?username=viewer&password={PASSWORD}"));
        jobs.nacos("POST", "/v1/auth/roles?role=viewers&username=viewer");
        jobs.let_viewer_read("public");
        for command in [
            &format!("user add root:{PASSWORD}"),
            &format!("user add viewer:{PASSWORD}"),
            "role add viewers",
            "role grant-permission viewers --prefix read /",
            "user grant-role viewer viewers",
            "auth enable",
        ] {
            etcdctl(&jobs.member().etcd, &command.split(' ').collect::<Vec<_>>(), "").unwrap();
        }
        jobs
    }

    pub(super) fn member(&self) -> &Member {
        self.ensemble.member("m1")
    }

    pub(super) fn let_viewer_read(&self, namespace: &str) {
        self.nacos("POST", &format!("/v1/auth/permissions?role=viewers&resource={namespace}:*:*&action=r"));
    }

    /// The status and the body of a request of Nacos's administrator. The path lies below `/nacos`.
    pub(super) fn try_nacos(&self, method: &str, path: &str) -> (u16, String) {
        let headers = [("accessToken", self.token.as_str()), ("content-type", "application/x-www-form-urlencoded")];
        let response = self.nacos.send(method, path, &headers, "").unwrap();
        (response.status, response.body)
    }

    /// The body of such a request, which must succeed.
    pub(super) fn nacos(&self, method: &str, path: &str) -> String {
        let (status, body) = self.try_nacos(method, path);
        assert_eq!(status, 200, "{method} {path}: {body}");
        body
    }

    /// Runs etcdctl as `root`.
    pub(super) fn etcdctl(&self, arguments: &[&str]) -> String {
        etcdctl(&self.member().etcd, &[&["--user", &format!("root:{PASSWORD}")], arguments].concat(), "").unwrap()
    }

    /// Replaces the session by one with only this login.
    pub(super) fn log_in(&self, protocol: &str, user: &str) {
        self.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
        self.add_login(protocol, user, PASSWORD);
    }

    /// Adds a login to the session.
    pub(super) fn add_login(&self, protocol: &str, user: &str, password: &str) {
        self.browser.open(&format!("login?protocol={protocol}&next=data")).unwrap();
        self.set("#login-user", user);
        self.set("#login-password", password);
        self.follow("#as-user form button");
        assert!(!self.has("#error"), "{}", self.text("main"));
    }

    /// Decides whether the next pages run their scripts.
    pub(super) fn allow_scripts(&self, is_allowed: bool) {
        self.browser.devtools("Emulation.setScriptExecutionDisabled", &json!({ "value": !is_allowed })).unwrap();
    }

    /// Loads a page, and ends its live updates.
    pub(super) fn open(&self, page: &str) {
        self.browser.open(page).unwrap();
        self.browser.freeze().unwrap();
    }

    /// Loads a page until it has all parts, and returns its text. Members answer in the background, so it may lack them at first.
    pub(super) fn page_with(&self, page: &str, parts: &[&str]) -> String {
        wait_until(&format!("{parts:?} on {page}"), || {
            self.open(page);
            let text = self.text("main");
            if parts.iter().all(|part| text.contains(part)) && !self.has("#gaps") { Ok(text) } else { Err(text) }
        })
    }

    /// Clicks a link or a button, and ends the live updates of the next page.
    pub(super) fn follow(&self, selector: &str) {
        self.browser.follow(selector).unwrap();
        self.browser.freeze().unwrap();
    }

    pub(super) fn has(&self, selector: &str) -> bool {
        self.browser.has(selector).unwrap()
    }

    pub(super) fn text(&self, selector: &str) -> String {
        self.browser.text(selector).unwrap()
    }

    /// Sets a field or a choice. A box is marked by any text but the empty one.
    pub(super) fn set(&self, selector: &str, text: &str) {
        let script = "const [field, text] = [document.querySelector(arguments[0]), arguments[1]];
            if (field?.type === 'checkbox') return (field.checked = text !== '', true);
            return field !== null && (field.value = text, field.value === text)";
        let is_set = self.browser.run(script, &[selector.into(), text.into()]).unwrap();
        assert_eq!(is_set, true, "{selector} does not take {text}: {}", self.text("main"));
    }

    /// Marks rows of a list by their whole names.
    pub(super) fn pick(&self, names: &[&str]) {
        for name in names {
            self.browser.click(&format!("input[name=pick][value='{name}']")).unwrap();
        }
    }

    /// Chooses a file for an input of a task.
    pub(super) fn upload(&self, input: &str, file_name: &str, bytes: &[u8]) {
        let path: PathBuf = self.folder.path().join(file_name);
        std::fs::write(&path, bytes).unwrap();
        self.browser.append(&format!("#input-{input}"), path.to_str().unwrap()).unwrap();
    }

    /// Sets inputs of the open task, and sends its form.
    pub(super) fn fill(&self, inputs: &[(&str, &str)]) {
        for (input, text) in inputs {
            self.set(&format!("#input-{input}"), text);
        }
        self.follow("#next-step");
    }

    /// Confirms the open preview. The task must succeed.
    pub(super) fn confirm(&self) {
        self.follow("#confirm button");
        assert!(self.has("#done, #result") && !self.has("#refusal"), "{}", self.text("main"));
    }

    /// Confirms the open preview of a download, and returns the file.
    pub(super) fn download(&self) -> Vec<u8> {
        let script = "const form = document.querySelector('#confirm').closest('form');
            return fetch(form.action, { method: 'POST', body: new URLSearchParams(new FormData(form)) })
                .then(async (answer) => answer.headers.has('content-disposition') ? [...new Uint8Array(await answer.arrayBuffer())] : answer.text())";
        let file = self.browser.run(script, &[]).unwrap();
        assert!(file.is_array(), "{file}");
        serde_json::from_value(file).unwrap()
    }

    /// The status of a form that no page offers, with the token of the session.
    pub(super) fn post(&self, page: &str, fields: &[(&str, &str)]) -> u64 {
        let script = "const token = document.querySelector('[name=token]')?.value ?? '';
            return fetch(arguments[0], { method: 'POST', body: new URLSearchParams([['token', token], ...arguments[1]]) }).then((answer) => answer.status)";
        self.browser.run(script, &[page.into(), json!(fields)]).unwrap().as_u64().unwrap()
    }

    /// The open page has no button for a task, and the server refuses it. `target` is the query up to the task's name.
    pub(super) fn assert_refused(&self, target: &str, task: &str, fields: &[(&str, &str)]) {
        assert!(!self.has(&format!("[data-task={task}]")), "{task} is offered");
        assert_eq!(self.post(&format!("task-confirmed?{target}&task={task}"), fields), 403, "{task}");
    }

    /// Waits for a successful operation of the console whose line in the audit log has all these parts. Returns the whole log.
    pub(super) fn audited(&self, operation: &str, parts: &[&str]) -> String {
        let is_wanted = |line: &str| {
            let record: Value = serde_json::from_str(line).unwrap_or_default();
            [("protocol", "console"), ("operation", operation), ("outcome", "ok")]
                .iter()
                .all(|(key, text)| record[key] == *text)
                && parts.iter().all(|part| line.contains(part))
        };
        let log = wait_until(&format!("{operation} with {parts:?} in the audit log"), || {
            let log = std::fs::read_to_string(self.folder.path().join("audit")).unwrap_or_default();
            if log.lines().any(is_wanted) { Ok(log) } else { Err(log) }
        });
        assert!(!log.contains(PASSWORD), "{log}");
        log
    }
}
