//! The console by HTTP, without a browser: links, logins, rights, read-only mode and its own address.

mod data;
mod ending;
mod members;
mod rights;

use std::path::Path;
use std::process::Command;

use conclave_e2e::certificates::certificates;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::{admin, binary, free_addresses};
use tempfile::TempDir;
use test_kit::wait_until;

const KEYS: &str = "protocol=etcd&collection=keys";
const NODES: &str = "protocol=zookeeper&collection=znodes";

/// A user of curl, with cookies of its own.
struct Visitor {
    /// The address of the console, with its last slash.
    base: String,
    options: Vec<String>,
    folder: TempDir,
}

impl Visitor {
    fn at(base: String, options: &[&str]) -> Visitor {
        let options = options.iter().map(|&option| option.to_owned()).collect();
        Visitor { base, options, folder: tempfile::tempdir().unwrap() }
    }

    fn of(ensemble: &Ensemble, member: &str) -> Visitor {
        Visitor::at(format!("http://{}/console/", ensemble.member(member).admin), &[])
    }

    /// The status, which is 0 without an answer, and the head and the body.
    fn curl(&self, url: &str, options: &[&str], input: &str) -> (u16, String) {
        let mut curl = Command::new("curl");
        curl.current_dir(self.folder.path()).args(["-si", "--noproxy", "*", "-b", "cookies", "-c", "cookies"]);
        curl.args(["-w", "\n%{http_code}"]).args(&self.options).args(options).arg(url);
        let output = run(&mut curl, input).unwrap().output;
        let (text, status) = output.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), text.to_owned())
    }

    fn open(&self, link: &str) -> u16 {
        self.curl(link, &[], "").0
    }

    fn get(&self, page: &str) -> (u16, String) {
        self.curl(&format!("{}{page}", self.base), &[], "")
    }

    fn post(&self, page: &str, form: &str) -> (u16, String) {
        self.curl(&format!("{}{page}", self.base), &["--data-binary", "@-"], form)
    }

    fn log_in(&self, protocol: &str, user: &str, password: &str) -> u16 {
        self.post("login", &format!("protocol={protocol}&user={user}&password={password}")).0
    }

    /// Creates a key of etcd.
    fn create(&self, key: &str, value: &str) -> (u16, String) {
        self.save(&format!("{KEYS}&name={key}"), value)
    }

    /// Creates the item of this query, with the token of the session if there is one.
    fn save(&self, item: &str, value: &str) -> (u16, String) {
        let page = self.get("login").1;
        let token = page.split_once("name=\"token\" value=\"").and_then(|(_, rest)| rest.split('"').next());
        self.post(&format!("save?{item}"), &format!("token={}&format=lf&value={value}", token.unwrap_or_default()))
    }

    fn sees(&self, page: &str, text: &str) -> bool {
        self.get(page).1.contains(text)
    }
}

fn conclave_console(config: &Path, options: &[&str]) -> CommandOutput {
    let mut command = Command::new(binary());
    run(command.args(["console", "--seconds", "3600", "--config"]).arg(config).args(options), "").unwrap()
}

fn link(ensemble: &Ensemble, member: &str, options: &[&str]) -> String {
    let printed = conclave_console(&ensemble.member(member).config, options);
    assert!(printed.success, "{}", printed.errors);
    printed.output.lines().last().unwrap().to_owned()
}

fn etcd(ensemble: &Ensemble, command: &str) -> String {
    etcdctl(&ensemble.member("m1").etcd, &command.split(' ').collect::<Vec<_>>(), "").unwrap()
}

/// Waits for a line with all these parts in the log of m1, and returns the whole log.
fn logged(ensemble: &Ensemble, parts: &[&str]) -> String {
    wait_until(&format!("a line with {parts:?}"), || {
        let log = std::fs::read_to_string(ensemble.data().join("m1.log")).unwrap();
        if log.lines().any(|line| parts.iter().all(|part| line.contains(part))) { Ok(log) } else { Err(log) }
    })
}

#[test]
fn the_link_of_dev_lets_one_browser_change_data_and_the_log_names_the_change() {
    let ensemble = Ensemble::start(1).unwrap();
    let operator = Visitor::of(&ensemble, "m1");
    let other = Visitor::of(&ensemble, "m1");
    let link = ensemble.fact("console").unwrap();
    assert_eq!([operator.open(link), other.open(link)], [303, 403]);
    // The console refuses data until a leader confirms the member's state. A read waits for that.
    assert_eq!(etcd(&ensemble, "get --prefix /").trim(), "");
    assert_eq!(other.create("/refused", "1").0, 403);

    assert_eq!(operator.create("/a%0Aforged", "secret-value").0, 303);
    let log = logged(&ensemble, &["console change", "operator", "127.0.0.1", "etcd", "forged"]);
    assert!(!log.contains("secret-value") && !log.contains("\nforged"), "{log}");
    assert!(!log.contains(link.rsplit('=').next().unwrap()), "{log}");
    assert_eq!(etcd(&ensemble, "get --prefix / --print-value-only").trim(), "secret-value");

    let address = &ensemble.member("m1").admin;
    assert!(admin::get(address, "/").unwrap().1.contains("/console/"), "curl keeps the index");
    let (status, head) = other.curl(&format!("http://{address}/"), &["-H", "Accept: text/html"], "");
    assert!(status == 303 && head.contains("location: console/"), "{head}");
    // A reverse proxy may speak HTTP/1.0, as this program's commands do.
    let rebound = ["--http1.0", "-H", "Host: rebound.example.net"];
    assert_eq!(other.curl(&format!("{}overview", other.base), &rebound, "").0, 403);
    ensemble.stop().unwrap();
}

#[test]
fn each_member_has_its_own_links_and_sessions_also_without_a_leader() {
    let mut ensemble = Ensemble::start(3).unwrap();
    ensemble.kill("m1").unwrap();
    let first = link(&ensemble, "m2", &[]);
    let second = link(&ensemble, "m2", &["--member", "m3"]);
    let [m2, m3] = ["m2", "m3"].map(|name| format!("http://{}/console/", ensemble.member(name).admin));
    assert!(first.starts_with(&m2) && second.starts_with(&m3), "{first} {second}");
    assert!(link(&ensemble, "m1", &[]).starts_with(&m2), "another member answers for a stopped one");
    let visitor = Visitor::of(&ensemble, "m2");
    assert_eq!(visitor.open(&first.replace(&m2, &m3)), 403);
    assert_eq!([visitor.open(&first), visitor.open(&second)], [303, 303]);
    assert!(visitor.sees("login", "log-out"), "the cookie of m3 does not replace that of m2");

    ensemble.kill("m3").unwrap();
    let late = Visitor::of(&ensemble, "m2");
    assert_eq!(late.open(&link(&ensemble, "m2", &[])), 303);
    assert_eq!(late.get("overview").0, 200);
    ensemble.stop().unwrap();
}

#[test]
fn a_protocols_login_gives_its_users_rights_and_guesses_lock_nobody_out() {
    let settings = ["admin.anonymous_role=monitor", "console.login_attempts=3", "console.login_interval=24h"];
    let ensemble = Ensemble::start_with(1, &settings).unwrap();
    for command in [
        "put /app/own own-value",
        "put /other other-value",
        "user add root:root-password",
        "user add app:app-password",
        "role add app",
        "role grant-permission app --prefix readwrite /app/",
        "user grant-role app app",
        "auth enable",
    ] {
        etcd(&ensemble, command);
    }
    let refused = conclave_console(&ensemble.member("m1").config, &[]);
    assert!(!refused.success && refused.errors.contains("the role operator"), "{}", refused.errors);
    let paths = ["/backup", "/clients", "/slow", "/view/nacos/item-clients?collection=services&name=61"];
    assert_eq!(paths.map(|path| admin::get(&ensemble.member("m1").admin, path).unwrap().0), [200, 403, 403, 403]);
    let user = Visitor::of(&ensemble, "m1");
    assert_eq!(ensemble.fact("console").unwrap(), user.base);
    let [own, other] = ["/app/own", "/other"].map(|key| format!("item?{KEYS}&name={key}"));
    assert_eq!([user.get("overview").0, user.get(&own).0, user.get("clients").0], [200, 403, 403]);

    assert_eq!(user.log_in("zookeeper", "any", "body"), 403, "an unverified password gives no right");
    assert_eq!(user.log_in("etcd", "app", "wrong-password"), 403);
    assert_eq!(user.log_in("etcd", "app", "app-password"), 303);
    assert!(user.sees(&own, "own-value") && !user.sees(&other, "other-value"));
    assert_eq!([user.get(&format!("item?{NODES}&name=/")).0, user.get("clients").0], [403, 403]);
    // A client with the role monitor may send only 64 KiB without a session.
    assert_eq!(user.create("/app/large", &"x".repeat(100_000)).0, 303);
    assert_ne!(user.create("/refused", "1").0, 303);
    let keys = etcd(&ensemble, "--user root:root-password get --prefix / --keys-only");
    assert_eq!(keys.split_whitespace().collect::<Vec<_>>(), ["/app/large", "/app/own", "/other"]);

    let guesser = Visitor::of(&ensemble, "m1");
    assert_eq!(
        [guesser.log_in("etcd", "root", "wrong-password"), guesser.log_in("etcd", "root", "root-password")],
        [403, 303]
    );
    let log = logged(&ensemble, &["console login failed", "etcd"]);
    assert!(!log.contains("-password"), "{log}");
    ensemble.stop().unwrap();
}

#[test]
fn in_read_only_mode_an_operator_sees_values_and_a_reader_only_names() {
    let folder = tempfile::tempdir().unwrap();
    certificates(folder.path(), &[]).unwrap();
    let files = [("certificate", "server.crt"), ("key", "server.key"), ("authorities", "ca.crt")];
    let [certificate, key, authorities] =
        files.map(|(key, file)| format!("peers.tls_{key}={}", folder.path().join(file).display()));
    let settings = ["console.mode=see", "admin.anonymous_role=reader", &certificate, &key, &authorities];
    let ensemble = Ensemble::start_with(1, &settings).unwrap();
    etcd(&ensemble, "put some-key some-value");
    let operator = Visitor::of(&ensemble, "m1");
    let reader = Visitor::of(&ensemble, "m1");
    assert!(reader.sees(&format!("data?{KEYS}"), "some-key"));
    assert_eq!(operator.open(ensemble.fact("console").unwrap()), 303);
    for page in ["item", "download"].map(|page| format!("{page}?{KEYS}&name=some-key")) {
        assert!(operator.sees(&page, "some-value") && !reader.sees(&page, "some-value"), "{page}");
    }
    let (status, page) = operator.create("refused", "1");
    assert!(status == 403 && page.contains("the console is read-only"), "{page}");
    assert_eq!(etcd(&ensemble, "get refused").trim(), "");
    ensemble.stop().unwrap();
}

#[test]
fn the_own_address_serves_only_the_console_over_tls_and_behind_a_prefix() {
    let folder = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    certificates(folder.path(), &["person"]).unwrap();
    let file = |name: &str| folder.path().join(name).display().to_string();
    let settings = [
        format!("console.listen={address}"),
        format!("console.tls_certificate={}", file("server.crt")),
        format!("console.tls_key={}", file("server.key")),
        format!("console.tls_client_authorities={}", file("ca.crt")),
    ];
    let ensemble = Ensemble::start_with(1, &settings.each_ref().map(String::as_str)).unwrap();
    let root = format!("https://{address}");
    assert!(ensemble.fact("console").unwrap().starts_with(&format!("{root}/console/enter?code=")));
    let base = format!("{root}/a/b/console/");
    let authority = file("ca.crt");
    assert_eq!(Visitor::at(base.clone(), &["--cacert", &authority]).get("overview").0, 0, "it has no certificate");

    let person =
        Visitor::at(base, &["--cacert", &authority, "--cert", &file("person.crt"), "--key", &file("person.key")]);
    assert_eq!([person.get("overview").0, person.get("clients").0], [200, 403]);
    assert_eq!(person.open(&format!("{root}/status")), 404);
    assert_eq!(person.curl(&format!("{root}/login-link"), &["-d", "{}"], "").0, 404);
    let (status, head) = person.curl(&link(&ensemble, "m1", &["--url", &format!("{root}/a/b")]), &[], "");
    assert!(status == 303 && head.contains("SameSite=Strict; Secure"), "{head}");
    assert_eq!(person.get("clients").0, 200);
    ensemble.stop().unwrap();
}

#[test]
fn a_console_that_is_off_has_no_page_and_no_link() {
    let ensemble = Ensemble::start_with(1, &["console.mode=off"]).unwrap();
    assert!(ensemble.fact("console").is_err());
    assert_eq!(Visitor::of(&ensemble, "m1").get("overview").0, 404);
    let refused = conclave_console(&ensemble.member("m1").config, &[]);
    assert!(!refused.success && refused.errors.contains("m1 has no console"), "{}", refused.errors);
    ensemble.stop().unwrap();
}
