//! Calls about the configurations of the old servers.

use std::collections::BTreeSet;

use hyper::{Method, header};

use super::{Api, CONFIGS, Source};
use crate::migration::answers::{Config, Envelope, ListedConfig, ListedVersion, Page};
use crate::migration::client::{Answer, Call, Failure};
use crate::tables::configs::{self, ConfigKey};
use crate::tables::namespaces::{shown_id, stored_id};

/// A page of v1 has the contents of its configurations, with up to 10 MiB each. The database counts all rows for each page.
const CONFIG_PAGE: &str = "200";
const SMALL_CONFIG_PAGE: &str = "20";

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

    pub(crate) async fn beta(&self, key: &ConfigKey) -> Result<Option<Config>, Failure> {
        let query = self.about(key, &[("beta", "true")]);
        let answer = self.client.get(self.choose(CONFIGS, "/v3/admin/cs/config/beta"), &query).await?;
        if answer.is_absent() || is_bare(&answer) {
            return Ok(None);
        }
        // v1 reports a failure of its database with the status 200.
        if answer.json::<serde_json::Value>()?["code"] == 500 {
            return Err(Failure::Refused("the server cannot read the beta variant".to_owned()));
        }
        answer.json().map(|Envelope { data }| data)
    }

    /// The IDs of the newest versions, the oldest first. `None` if the server shows no history.
    pub(crate) async fn history(&self, key: &ConfigKey, most: usize) -> Result<Option<Vec<String>>, Failure> {
        let most = most.to_string();
        let query = self.about(key, &[("search", "accurate"), ("pageNo", "1"), ("pageSize", &most)]);
        let answer = self.client.get(self.choose("/v1/cs/history", "/v3/admin/cs/history/list"), &query).await?;
        if answer.is_absent() {
            return Ok(None);
        }
        let versions = self.optional::<Page<ListedVersion>>(&answer)?.map(|page| page.items).unwrap_or_default();
        Ok(Some(versions.into_iter().rev().map(|version| version.id).collect()))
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
        let (form, header) = (self.about(key, &texts), (!cas_md5.is_empty()).then_some(("casMd5", cas_md5)));
        confirmed(&self.client.call(Call { header, ..Call::new(&Method::POST, CONFIGS, &form) }).await?)
    }

    pub(crate) async fn remove(&self, key: &ConfigKey) -> Result<(), Failure> {
        confirmed(&self.client.call(Call::new(&Method::DELETE, CONFIGS, &self.about(key, &[]))).await?)
    }

    /// The parameters that name a configuration, and further ones.
    fn about<'a>(&self, key: &'a ConfigKey, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let (namespace, group) = match self.api {
            Api::V1 => (("tenant", stored_id(&key.namespace)), "group"),
            Api::V3 => (("namespaceId", shown_id(&key.namespace)), "groupName"),
        };
        [&[namespace, (group, &key.group), ("dataId", &key.data_id)], more].concat()
    }
}

/// `rnacos` ignores `show` and `beta`, and answers with the formal content.
fn is_bare(answer: &Answer) -> bool {
    answer.headers.contains_key("content-md5")
}

fn confirmed(answer: &Answer) -> Result<(), Failure> {
    if answer.json()? { Ok(()) } else { Err(Failure::Refused("the server answered false".to_owned())) }
}
