//! Calls about the configurations of the old servers.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hyper::{Method, StatusCode, header};

use super::{Api, CONFIGS, Source};
use crate::migration::answers::{Config, Envelope, FoundConfig, ListedConfig, ListedVersion, Page};
use crate::migration::client::{Answer, Call, FORM_BYTES, Failure, Refusal, encode};
use crate::serve::http::transfer;
use crate::settings::Settings;
use crate::tables::configs::{self, ConfigKey, Details, Variant};
use crate::tables::namespaces::{PUBLIC, shown_id, stored_id};

/// A page of v1 has the contents of its configurations, with up to 10 MiB each. The database counts all rows for each page.
const CONFIG_PAGE: &str = "200";
const SMALL_CONFIG_PAGE: &str = "20";
/// The largest page of the history.
const HISTORY_PAGE: usize = 500;
/// The versions of one configuration that are read only for the name of their variant.
const GRAY_VERSIONS_MAX: usize = 50;
/// The milliseconds for which the server holds a long poll. They are below [`crate::migration::READ_TIMEOUT`].
const POLL_TIMEOUT: (&str, &str) = ("Long-Pulling-Timeout", "20000");

impl Source {
    /// Without `is_exact`, a list that changes meanwhile may lack some items.
    pub(crate) async fn configs(&self, namespace: &str, is_exact: bool) -> Result<BTreeSet<ListedConfig>, Failure> {
        let key = ConfigKey::new(namespace, "", "");
        // In a blurred search of older servers, the `_` of a namespace matches any character.
        let [large, small] = [CONFIG_PAGE, SMALL_CONFIG_PAGE]
            .map(|size| self.about(&key, &[("search", "accurate"), ("pageSize", size)]));
        let path = self.choose(CONFIGS, "/v3/admin/cs/config/list");
        match self.pages(path, &large, is_exact).await {
            Err(_) => self.pages(path, &small, is_exact).await,
            listed => listed,
        }
    }

    /// The list without contents, if the server has one. Otherwise like [`Source::configs`].
    pub(crate) async fn config_names(
        &self,
        namespace: &str,
        is_exact: bool,
    ) -> Result<BTreeSet<ListedConfig>, Failure> {
        let key = ConfigKey::new(namespace, "", "");
        let query = self.about(&key, &[]);
        match self.read(self.choose("/v1/cs/history/configs", "/v3/admin/cs/history/configs"), &query[..1]).await {
            Ok(listed) => Ok(listed),
            Err(_) => self.configs(namespace, is_exact).await,
        }
    }

    /// A remark for each configuration outside these namespaces. Nacos serves those of a deleted namespace too.
    pub(crate) async fn strays(&self, namespaces: &BTreeSet<String>) -> Result<Vec<String>, Failure> {
        let all = ConfigKey::new("*", "", "");
        let query = self.about(&all, &[("search", "blur"), ("pageSize", CONFIG_PAGE)]);
        let path = self.choose(CONFIGS, "/v3/admin/cs/config/list");
        let Ok(found) = self.pages::<FoundConfig>(path, &query, false).await else {
            return Ok(vec!["the server cannot search all namespaces: name deleted ones with --namespace".to_owned()]);
        };
        // Before Nacos 3, the ID `public` can name another namespace than the empty ID.
        let is_public_apart = self.namespaces().await?.iter().any(|namespace| namespace.id.is_empty());
        let remark = |FoundConfig { tenant, group, data_id }: FoundConfig| {
            let cause = if tenant == PUBLIC && is_public_apart {
                "its namespace has the ID \"public\". Publish it with the empty ID".to_owned()
            } else if namespaces.contains(stored_id(&tenant)) {
                return None;
            } else {
                format!("the server does not list its namespace. Add --namespace {}", tenant.escape_debug())
            };
            Some(format!("{:?} is not copied: {cause}", ConfigKey::new(&tenant, &group, &data_id).subject()))
        };
        Ok(found.into_iter().filter_map(remark).collect())
    }

    /// Waits until some of these configurations have another MD5, and returns those. After a timeout it returns none.
    pub(crate) async fn listen(&self, checksums: &[(ConfigKey, String)]) -> Result<Vec<ConfigKey>, Failure> {
        self.poll(checksums, &[POLL_TIMEOUT]).await
    }

    /// The configurations that have another MD5 for a client on this host. It does not wait.
    pub(crate) async fn differing_for(
        &self,
        host: IpAddr,
        checksums: &[(ConfigKey, String)],
    ) -> Result<Vec<ConfigKey>, Failure> {
        let host = host.to_string();
        self.poll(
            checksums,
            &[POLL_TIMEOUT, ("Long-Pulling-Timeout-No-Hangup", "true"), ("X-Forwarded-For", host.as_str())],
        )
        .await
    }

    async fn poll(
        &self,
        checksums: &[(ConfigKey, String)],
        headers: &[(&'static str, &str)],
    ) -> Result<Vec<ConfigKey>, Failure> {
        let mut list = String::new();
        for (ConfigKey { namespace, group, data_id }, md5) in checksums {
            let separator = if namespace.is_empty() { "" } else { "\u{2}" };
            list.extend([
                data_id.as_str(),
                "\u{2}",
                group.as_str(),
                "\u{2}",
                md5.as_str(),
                separator,
                namespace.as_str(),
                "\u{1}",
            ]);
        }
        let form = [("Listening-Configs", list.as_str())];
        let answer =
            self.client.call(Call { headers, ..Call::new(&Method::POST, "/v1/cs/configs/listener", &form) }).await?;
        changed_keys(answer.body()?).ok_or_else(|| Failure::refused("unexpected answer to a long poll"))
    }

    /// The descriptions and types in a namespace, which no list has. `None` after a failure, or if the export exceeds `most_bytes`.
    pub(crate) async fn exported_details(
        &self,
        namespace: &str,
        most_bytes: usize,
    ) -> Option<Vec<(ConfigKey, Details)>> {
        let key = ConfigKey::new(namespace, "", "");
        let query = self.about(&key, &[("exportV2", "true"), ("ids", "")]);
        let answer = self.client.get(self.choose(CONFIGS, "/v3/admin/cs/config/export"), &query).await.ok()?;
        tokio::task::spawn_blocking(move || unpack_details(answer.body().ok()?, &key.namespace, most_bytes))
            .await
            .ok()?
    }

    /// `None` if the server does not have it.
    pub(crate) async fn config(&self, key: &ConfigKey) -> Result<Option<Config>, Failure> {
        let query = self.about(key, &[("show", "all")]);
        let answer = self.client.get(self.choose(CONFIGS, "/v3/admin/cs/config"), &query).await?;
        if is_bare(&answer) {
            let media = answer.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
            let kinds = ["json", "xml", "yaml", "html", "properties", "toml"];
            let kind = kinds.into_iter().find(|kind| media.is_some_and(|media| media.contains(kind)));
            return Ok(Some(Config::bare(
                String::from_utf8_lossy(answer.body()?).into_owned(),
                kind.unwrap_or("text"),
            )));
        }
        self.optional(&answer)
    }

    /// The beta and tagged variants that may exist. Only the history names tags, and only since Nacos 2.5.
    pub(crate) async fn variants(&self, key: &ConfigKey) -> Result<Vec<Variant>, Failure> {
        let mut names = BTreeSet::from([Variant::Beta.name()]);
        let versions = self.versions(key, HISTORY_PAGE).await?;
        names.extend(versions.iter().filter_map(|version| version.gray_name.clone()));
        // The list of v3 lacks the names.
        let mut unnamed = versions;
        unnamed.retain(|version| version.gray_name.is_none() && version.publish_type.as_deref() == Some("gray"));
        unnamed.truncate(GRAY_VERSIONS_MAX);
        for version in unnamed {
            names.extend(self.version(key, &version.id).await?.and_then(|version| version.gray_name));
        }
        Ok(names.iter().map(String::as_str).filter_map(Variant::named).collect())
    }

    pub(crate) async fn variant(&self, key: &ConfigKey, variant: &Variant) -> Result<Option<Config>, Failure> {
        match variant {
            Variant::Formal => self.config(key).await,
            Variant::Beta => self.beta(key).await,
            Variant::Tag(tag) => self.tagged(key, tag).await,
        }
    }

    /// Only the route of clients shows a tagged variant.
    async fn tagged(&self, key: &ConfigKey, tag: &str) -> Result<Option<Config>, Failure> {
        let answer = self.client.get(CONFIGS, &about(Api::V1, key, &[("tag", tag)])).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let text = |name: &str| answer.headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        if text("isbeta").is_some() {
            return Err(Failure::refused("the beta variant hides it from this host: stop the beta"));
        }
        let content = String::from_utf8_lossy(answer.body()?).into_owned();
        let mut config = Config::bare(content, &text("config-type").unwrap_or_default());
        config.md5 = text("content-md5");
        config.encrypted_data_key = text("encrypted-data-key");
        Ok(Some(config))
    }

    async fn beta(&self, key: &ConfigKey) -> Result<Option<Config>, Failure> {
        let query = self.about(key, &[("beta", "true")]);
        let answer = self.client.get(self.choose(CONFIGS, "/v3/admin/cs/config/beta"), &query).await?;
        if answer.is_absent() || is_bare(&answer) {
            return Ok(None);
        }
        // v1 reports a failure of its database with the status 200.
        if answer.json::<serde_json::Value>()?["code"] == 500 {
            return Err(Failure::refused("the server cannot read the beta variant"));
        }
        answer.json().map(|Envelope { data }| data)
    }

    /// The newest versions, the newest first. None if the server shows no history.
    pub(crate) async fn versions(&self, key: &ConfigKey, most: usize) -> Result<Vec<ListedVersion>, Failure> {
        let most = most.to_string();
        let query = self.about(key, &[("search", "accurate"), ("pageNo", "1"), ("pageSize", &most)]);
        let answer = self.client.get(self.choose("/v1/cs/history", "/v3/admin/cs/history/list"), &query).await?;
        if answer.is_absent() {
            return Ok(Vec::new());
        }
        Ok(self.optional::<Page<ListedVersion>>(&answer)?.map(|page| page.items).unwrap_or_default())
    }

    pub(crate) async fn version(&self, key: &ConfigKey, id: &str) -> Result<Option<Config>, Failure> {
        let query = self.about(key, &[("nid", id)]);
        self.optional(&self.client.get(self.choose("/v1/cs/history", "/v3/admin/cs/history"), &query).await?)
    }

    /// Publishes a formal variant. Older servers ignore `cas_md5`.
    pub(crate) async fn publish(
        &self,
        key: &ConfigKey,
        config: &configs::Config,
        cas_md5: &str,
    ) -> Result<(), Failure> {
        let details = &config.details;
        let mut texts = vec![
            ("content", config.content.as_str()),
            ("type", &details.kind),
            ("appName", &details.app_name),
            ("desc", &details.description),
            ("config_tags", &details.config_tags),
            ("use", &details.usage),
            ("effect", &details.effect),
            ("schema", &details.schema),
            ("src_user", &config.author.user),
        ];
        texts.retain(|(_, text)| !text.is_empty());

        let form = about(Api::V1, key, &texts);
        let header = (!cas_md5.is_empty()).then_some(("casMd5", cas_md5));
        let answer =
            self.client.call(Call { headers: header.as_slice(), ..Call::new(&Method::POST, CONFIGS, &form) }).await;
        answer.and_then(|answer| confirmed(&answer)).map_err(|failure| with_form_limit(failure, encode(&form).len()))
    }

    pub(crate) async fn remove(&self, key: &ConfigKey) -> Result<(), Failure> {
        confirmed(&self.client.call(Call::new(&Method::DELETE, CONFIGS, &about(Api::V1, key, &[]))).await?)
    }

    fn about<'a>(&self, key: &'a ConfigKey, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        about(self.api, key, more)
    }
}

/// The parameters that name a configuration, the namespace first, and further ones.
fn about<'a>(api: Api, key: &'a ConfigKey, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let (namespace, group) = match api {
        Api::V1 => (("tenant", stored_id(&key.namespace)), "group"),
        Api::V3 => (("namespaceId", shown_id(&key.namespace)), "groupName"),
    };
    [&[namespace, (group, &key.group), ("dataId", &key.data_id)], more].concat()
}

fn unpack_details(packed: &[u8], namespace: &str, most_bytes: usize) -> Option<Vec<(ConfigKey, Details)>> {
    if packed.len() > most_bytes {
        return None;
    }
    let mut settings = Settings::default();
    settings.http.max_zip_bytes = most_bytes;
    settings.config.max_content_bytes = most_bytes;
    let (publications, _) = transfer::unpack(&settings, packed, namespace, "").ok()?;
    Some(publications.into_iter().map(|publication| (publication.key, publication.details)).collect())
}

fn changed_keys(body: &[u8]) -> Option<Vec<ConfigKey>> {
    let text = percent_encoding::percent_decode(body).decode_utf8_lossy();
    let key = |line: &str| {
        let mut fields = line.split('\u{2}');
        let data_id = fields.next()?;
        let group = fields.next()?;
        Some(ConfigKey::new(fields.next().unwrap_or_default(), group, data_id))
    };
    text.trim().split_terminator('\u{1}').map(key).collect()
}

/// Nacos reports a dropped form as a missing parameter, or closes the connection.
fn with_form_limit(mut failure: Failure, bytes: usize) -> Failure {
    if bytes > FORM_BYTES {
        let (Failure::Broken(cause) | Failure::Refused(Refusal { text: cause, .. })) = &mut failure;
        let advice = "raise its server.tomcat.max-http-form-post-size";
        *cause = format!("the form has {bytes} bytes, and Nacos takes {FORM_BYTES} by default: {advice}. {cause}");
    }
    failure
}

/// `rnacos` ignores `show` and `beta`, and answers with the formal content.
fn is_bare(answer: &Answer) -> bool {
    answer.headers.contains_key("content-md5")
}

fn confirmed(answer: &Answer) -> Result<(), Failure> {
    if answer.json()? { Ok(()) } else { Err(Failure::refused("the server answered false")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_tells_the_descriptions_unless_it_unpacks_to_too_many_bytes() {
        let key = ConfigKey::new("dev", "G", "a");
        let details = Details { kind: "yaml".to_owned(), description: "new".to_owned(), ..Details::default() };
        let config =
            configs::Config { content: "x".repeat(2000), details: details.clone(), ..configs::Config::default() };
        let packed = transfer::pack(vec![(key.clone(), config)], false).unwrap();
        assert_eq!(unpack_details(&packed, "dev", 3000), Some(vec![(key, details)]));
        assert_eq!(unpack_details(&packed, "dev", 1000), None);
    }

    #[test]
    fn only_a_list_of_keys_counts_as_the_answer_to_a_long_poll() {
        let keys = vec![ConfigKey::new("dev", "G", "a:1"), ConfigKey::new("", "G", "b")];
        assert_eq!(changed_keys(b"a%3A1%02G%02dev%01b%02G%01\n"), Some(keys));
        assert_eq!(changed_keys(b""), Some(Vec::new()));
        assert_eq!(changed_keys(b"<html>"), None);
    }

    #[test]
    fn the_refusal_of_a_large_form_names_the_setting() {
        let names_it =
            |bytes| with_form_limit(Failure::refused(String::new()), bytes).to_string().contains("post-size");
        assert_eq!([FORM_BYTES, FORM_BYTES + 1].map(names_it), [false, true]);
    }
}
