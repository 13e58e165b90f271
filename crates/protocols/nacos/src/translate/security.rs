//! Authentication and TLS of a Nacos server. The translation opens nothing that the server kept closed.

use settings::translation::{Document, SourceSetting, SourceSettings};
use time::{Duration, OffsetDateTime};

use super::{find, flag, placeholder};
use crate::auth::is_published;

const TLS: &str = "nacos.remote.server.rpc.tls";

/// The time for a move, in which members accept the tokens of the old servers.
const MOVE_DAYS: i64 = 30;

/// Members ask operators and applications alike.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Logins {
    All,
    None,
}

const ONLY_OPERATORS: &str = "Nacos asks only operators to log in, but members ask all clients or none. Add `--logins all`, and give each \
                              application a user first. Or add `--logins none`, which also opens the admin API to everybody";

/// The members are listed already.
pub(super) fn translate(
    settings: &SourceSettings,
    logins: Option<Logins>,
    now_milliseconds: u64,
    document: &mut Document<'_>,
) {
    let is_authenticated = authentication(settings, logins, document);
    previous_key(settings, is_authenticated, now_milliseconds, document);
    let is_encrypted = encryption(settings, document);
    if is_encrypted && !is_authenticated && document.members.len() > 1 {
        document.remarks.push(
            "members.peer accepts any client until you set peers.tls_certificate, peers.tls_key and peers.tls_authorities"
                .to_owned(),
        );
    }
}

fn authentication(settings: &SourceSettings, logins: Option<Logins>, document: &mut Document<'_>) -> bool {
    let [clients, admin, console] = ["enabled", "admin.enabled", "console.enabled"]
        .map(|name| flag(settings, &format!("nacos.core.auth.{name}"), document) == Some(true));
    if logins.is_none() && !clients && (admin || console) {
        document.problems.push(ONLY_OPERATORS.to_owned());
    }
    if !logins.map_or(clients, |logins| logins == Logins::All) {
        document.remarks.push("clients need no login. To change that, set nacos.admin_password_file".to_owned());
        return false;
    }

    if let Some(kind) = find(settings, "nacos.core.auth.system.type")
        && !kind.value.eq_ignore_ascii_case("nacos")
    {
        document.remark(kind, "not supported: members know only their own users");
    }
    document.put("nacos.authentication", "true");
    document.put("nacos.admin_password_file", "nacos-admin.password");
    document.remarks.push(
        "nacos.admin_password_file: write the password of the user nacos into this file. The import copies the users"
            .to_owned(),
    );
    true
}

/// The key itself is not copied. Without a setting, Nacos up to 2.2.0 signs with the published one.
fn previous_key(settings: &SourceSettings, is_authenticated: bool, now_milliseconds: u64, document: &mut Document<'_>) {
    let [newer, older] =
        ["plugin.nacos", "default"].map(|name| find(settings, &format!("nacos.core.auth.{name}.token.secret.key")));
    if let Some(setting) = newer.and(older) {
        document.remarks.push(format!("{}: ignored, because the file also has its name of Nacos 2.1", setting.named()));
    }
    let setting = newer.or(older);
    let name = setting.map_or_else(|| "token.secret.key".to_owned(), SourceSetting::named);

    if !is_authenticated {
        return document.remarks.extend(setting.map(|_| format!("{name}: no effect without authentication")));
    }

    let value =
        setting.map(|setting| placeholder(&setting.value).and_then(|open| open.default).unwrap_or(&setting.value));
    if value.is_none_or(is_published) {
        return document.remarks.push(format!(
            "{name}: members never accept tokens of the published default key, so restart each client when it moves. If the server has \
             a key of its own, set nacos.previous_token_key_file and nacos.previous_token_key_until"
        ));
    }

    let now = OffsetDateTime::UNIX_EPOCH + std::time::Duration::from_millis(now_milliseconds);
    document.put("nacos.previous_token_key_file", "nacos-token.key");
    document.put("nacos.previous_token_key_until", &(now + Duration::days(MOVE_DAYS)).date().to_string());
    document.remarks.push(format!(
        "{name}: write the server's value into the file of nacos.previous_token_key_file. Running clients then keep their tokens"
    ));
}

fn encryption(settings: &SourceSettings, document: &mut Document<'_>) -> bool {
    let [enable_tls, enable, mutual_enable, mutual, compatibility] =
        ["enableTls", "enable", "mutualAuthEnable", "mutualAuth", "compatibility"]
            .map(|name| flag(settings, &format!("{TLS}.{name}"), document));
    let [certificate, key, authorities] = ["certChainFile", "certPrivateKey", "trustCollectionCertFile"]
        .map(|name| find(settings, &format!("{TLS}.{name}")));
    let has_store = find(settings, "server.ssl.key-store").is_some();
    let is_https = flag(settings, "server.ssl.enabled", document).unwrap_or(has_store);

    if !is_https && enable_tls.or(enable) != Some(true) {
        for setting in [certificate, key, authorities].into_iter().flatten() {
            document.remark(setting, &format!("ignored without {TLS}.enableTls=true"));
        }
        return false;
    }

    let demands_certificate =
        find(settings, "server.ssl.client-auth").is_some_and(|setting| setting.value.eq_ignore_ascii_case("need"));
    let is_mutual = demands_certificate || mutual_enable.or(mutual) == Some(true);
    let mut files =
        vec![("nacos.tls_certificate", "certChainFile", certificate), ("nacos.tls_key", "certPrivateKey", key)];
    if is_mutual {
        files.push(("nacos.tls_client_authorities", "trustCollectionCertFile", authorities));
    }
    for (ours, theirs, setting) in files {
        match setting {
            Some(setting) if setting.value.starts_with("classpath:") => {
                document.refuse(setting, "members have no class path. Name a PEM file");
            }
            Some(setting) => document.put(ours, setting.value.strip_prefix("file:").unwrap_or(&setting.value)),
            None => document.problems.push(format!("TLS needs a PEM file: add -D{TLS}.{theirs}=FILE")),
        }
    }

    if is_https || compatibility == Some(false) {
        document.put("nacos.tls_mode", "required");
        document.remarks.push("nacos.tls_mode = required: clients need TLS for both HTTP and gRPC".to_owned());
    } else {
        document.put("nacos.tls_mode", "optional");
    }
    true
}
