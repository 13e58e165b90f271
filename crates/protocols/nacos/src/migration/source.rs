//! Calls of the old servers' HTTP API. Reads use v1 or v3, and changes use v1. Knows no row, and checks no name.

use std::collections::BTreeSet;

use hyper::{Method, StatusCode, header};
use registry::ServiceName;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::answers::{
    Accounts, CatalogService, Config, Envelope, Hosts, Instance, ListedConfig, ListedVersion, Name, Namespace, Page,
    Service,
};
use super::client::{Answer, Call, Client, Failure};
use crate::serve::naming::grouped_name;
use crate::tables::configs::{self, ConfigKey};
use crate::tables::namespaces::{shown_id, stored_id};

/// A page of v1 has the contents of its configurations, with up to 10 MiB each. The database counts all rows for each page.
const CONFIG_PAGE: &str = "200";
const SMALL_CONFIG_PAGE: &str = "20";
const SERVICE_PAGE: &str = "10000";
const ACCOUNT_PAGE: &str = "500";
/// The instances of a cluster have no order, so one page holds them all.
const INSTANCE_PAGE: &str = "1000000";
/// How often a list is read if it changes between two pages.
const LIST_ATTEMPTS: usize = 5;

const CONFIGS: &str = "/v1/cs/configs";

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(crate) enum Api {
    V1,
    V3,
}

/// A request about one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Register,
    Beat,
    Deregister,
}

pub(crate) struct Source {
    client: Client,
    api: Api,
}

impl Source {
    pub(crate) fn new(client: Client, api: Api) -> Source {
        Source { client, api }
    }

    /// With v3 if the server has it.
    pub(super) async fn detect(client: Client) -> Result<Source, Failure> {
        let has_v3 = client.get("/v3/admin/core/namespace/list", &[]).await?.status == StatusCode::OK;
        // Without v1, the error of v3 is the one to show.
        let is_v3 = has_v3 || client.get("/v1/console/namespaces", &[]).await?.is_absent();
        Ok(Source::new(client, if is_v3 { Api::V3 } else { Api::V1 }))
    }

    /// Whether the server refuses applications without a login.
    pub(crate) async fn demands_login(&self) -> Result<bool, Failure> {
        let query = [("dataId", "conclave"), (self.choose("group", "groupName"), "DEFAULT_GROUP")];
        let call = Call::new(&Method::GET, self.choose(CONFIGS, "/v3/client/cs/config"), &query);
        let answer = self.client.send(call, None).await?;
        if !answer.is_denied() && !answer.is_absent() {
            answer.body()?;
        }
        Ok(answer.is_denied())
    }

    pub(crate) async fn namespaces(&self) -> Result<Vec<Namespace>, Failure> {
        let path = self.choose("/v1/console/namespaces", "/v3/admin/core/namespace/list");
        self.client.get(path, &[]).await?.json().map(|Envelope { data }| data)
    }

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

    /// `None` if the server has no list of users.
    pub(crate) async fn accounts(&self) -> Result<Option<Accounts>, Failure> {
        let users = self.choose("/v1/auth/users", "/v3/auth/user/list");
        let query = [("search", "accurate"), ("username", ""), ("role", ""), ("pageSize", ACCOUNT_PAGE)];
        if self.client.get(users, &[&query[..], &[("pageNo", "1")]].concat()).await?.is_absent() {
            return Ok(None);
        }
        Ok(Some(Accounts {
            users: self.list(users, &query).await?,
            bindings: self.list(self.choose("/v1/auth/roles", "/v3/auth/role/list"), &query).await?,
            permissions: self.list(self.choose("/v1/auth/permissions", "/v3/auth/permission/list"), &query).await?,
        }))
    }

    pub(crate) async fn services(&self, namespace: &str) -> Result<Vec<ServiceName>, Failure> {
        let query = [
            ("namespaceId", shown_id(namespace)),
            ("withInstances", "false"),
            (self.choose("hasIpCount", "ignoreEmptyService"), "false"),
            ("pageSize", SERVICE_PAGE),
        ];
        let names = self.list(self.choose("/v1/ns/catalog/services", "/v3/admin/ns/service/list"), &query).await?;
        Ok(names.iter().map(|Name { group, name }| ServiceName::new(shown_id(namespace), group, name)).collect())
    }

    /// A service with all its instances, also the disabled ones.
    pub(crate) async fn service(&self, name: &ServiceName) -> Result<(Service, Vec<Instance>), Failure> {
        let (namespace, grouped) = (("namespaceId", name.namespace.as_str()), grouped_name(name));
        let apart = [namespace, ("groupName", name.group.as_str()), ("serviceName", name.name.as_str())];
        let joined = [namespace, ("groupName", name.group.as_str()), ("serviceName", grouped.as_str())];
        let mut instances: Vec<Instance> = Vec::new();
        if self.api == Api::V3 {
            let service: Service = self.read("/v3/admin/ns/service", &apart).await?;
            for cluster in service.cluster_map.keys() {
                let query = [&apart[..], &[("clusterName", cluster.as_str())]].concat();
                instances.extend(self.read::<Vec<Instance>>("/v3/admin/ns/instance/list", &query).await?);
            }
            return Ok((service, instances));
        }
        let answer = self.client.get("/v1/ns/catalog/service", &joined).await?;
        if answer.is_absent() {
            // `rnacos` has only the routes of clients.
            return Ok((self.read("/v1/ns/service", &joined).await?, self.hosts(name).await?));
        }
        let CatalogService { mut service, clusters } = answer.json()?;
        for cluster in clusters {
            let page = [("clusterName", cluster.name.as_str()), ("pageNo", "1"), ("pageSize", INSTANCE_PAGE)];
            let page: Page<Instance> = self.read("/v1/ns/catalog/instances", &[joined, page].concat()).await?;
            if page.items.len() != page.total {
                let (listed, total) = (page.items.len(), page.total);
                return Err(Failure::Refused(format!("the server lists {listed} of {total} instances")));
            }
            instances.extend(page.items);
            service.cluster_map.insert(cluster.name.clone(), cluster);
        }
        if instances.is_empty() {
            // Only v2 tells the kind of an empty service. Nacos 1 has neither v2 nor kinds.
            let answer = self.client.get("/v2/ns/service", &apart).await?;
            if !answer.is_absent() {
                service.ephemeral = answer.json::<Envelope<Service>>()?.data.ephemeral;
            }
        }
        Ok((service, instances))
    }

    /// The instances that the server's clients get: the enabled ones.
    pub(crate) async fn hosts(&self, name: &ServiceName) -> Result<Vec<Instance>, Failure> {
        let grouped = grouped_name(name);
        let query = [("namespaceId", name.namespace.as_str()), ("serviceName", &grouped), ("healthyOnly", "false")];
        self.client.get("/v1/ns/instance/list", &query).await?.json().map(|Hosts { hosts }| hosts)
    }

    pub(crate) async fn send(
        &self,
        verb: Verb,
        service: &ServiceName,
        instance: &registry::Instance,
        is_ephemeral: bool,
    ) -> Result<(), Failure> {
        let registry::Instance { address, weight, metadata, .. } = instance;
        let (grouped, port, shown_weight) = (grouped_name(service), address.port.to_string(), weight.to_string());
        let (method, path, name, value) = match verb {
            Verb::Register => (Method::POST, "/v1/ns/instance", "metadata", json!(metadata)),
            Verb::Deregister => (Method::DELETE, "/v1/ns/instance", "metadata", json!({})),
            // A server that has just lost the instance makes a new one of the beat. That one must have its origin too.
            Verb::Beat => {
                let origin = [crate::bridge::ORIGIN, crate::bridge::ENSEMBLE]
                    .into_iter()
                    .filter_map(|key| metadata.get_key_value(key));
                let beat = json!({"ip": address.ip, "port": address.port, "cluster": address.cluster, "weight": weight,
                    "serviceName": grouped, "metadata": origin.collect::<std::collections::BTreeMap<_, _>>()});
                (Method::PUT, "/v1/ns/instance/beat", "beat", beat)
            }
        };
        let value = value.to_string();
        let parameters = [
            ("namespaceId", service.namespace.as_str()),
            ("groupName", &service.group),
            ("serviceName", &grouped),
            ("clusterName", &address.cluster),
            ("ip", &address.ip),
            ("port", &port),
            ("weight", &shown_weight),
            ("ephemeral", if is_ephemeral { "true" } else { "false" }),
            (name, &value),
        ];
        self.client.call(Call::new(&method, path, &parameters)).await?.body().map(drop)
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

    async fn list<T: DeserializeOwned + Ord>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<BTreeSet<T>, Failure> {
        self.pages(path, query, true).await
    }

    /// All pages of a list. With `is_exact`, it begins again if the list changes meanwhile: an item may have slipped between two pages.
    async fn pages<T: DeserializeOwned + Ord>(
        &self,
        path: &str,
        query: &[(&str, &str)],
        is_exact: bool,
    ) -> Result<BTreeSet<T>, Failure> {
        for _ in 0..LIST_ATTEMPTS {
            let (mut items, mut total, mut count) = (BTreeSet::new(), None, 0);
            for number in 1_u64.. {
                let (number, before) = (number.to_string(), items.len());
                let page: Page<T> = self.read(path, &[query, &[("pageNo", number.as_str())]].concat()).await?;
                let is_whole = count == 0 && page.items.len() == page.total;
                count += page.items.len();
                items.extend(page.items);
                let is_steady = *total.get_or_insert(page.total) == page.total;
                if is_whole || (is_steady && items.len() == page.total) || (!is_exact && count >= page.total) {
                    return Ok(items);
                }
                if (is_exact && !is_steady) || items.len() == before || count > page.total {
                    break;
                }
            }
        }
        Err(Failure::Broken(format!("{path}: the list changed during each of {LIST_ATTEMPTS} reads: pause changes")))
    }

    async fn read<T: DeserializeOwned>(&self, path: &str, query: &[(&str, &str)]) -> Result<T, Failure> {
        self.unwrap(&self.client.get(path, query).await?)
    }

    fn unwrap<T: DeserializeOwned>(&self, answer: &Answer) -> Result<T, Failure> {
        match self.api {
            Api::V1 => answer.json(),
            Api::V3 => answer.json().map(|Envelope { data }| data),
        }
    }

    /// v1 answers the question for an absent item with an empty body.
    fn optional<T: DeserializeOwned>(&self, answer: &Answer) -> Result<Option<T>, Failure> {
        if answer.status == StatusCode::NOT_FOUND || answer.body()?.is_empty() { Ok(None) } else { self.unwrap(answer) }
    }

    /// The parameters that name a configuration, and further ones.
    fn about<'a>(&self, key: &'a ConfigKey, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let (namespace, group) = match self.api {
            Api::V1 => (("tenant", stored_id(&key.namespace)), "group"),
            Api::V3 => (("namespaceId", shown_id(&key.namespace)), "groupName"),
        };
        [&[namespace, (group, &key.group), ("dataId", &key.data_id)], more].concat()
    }

    fn choose(&self, v1: &'static str, v3: &'static str) -> &'static str {
        if self.api == Api::V1 { v1 } else { v3 }
    }
}

/// `rnacos` ignores `show` and `beta`, and answers with the formal content.
fn is_bare(answer: &Answer) -> bool {
    answer.headers.contains_key("content-md5")
}

fn confirmed(answer: &Answer) -> Result<(), Failure> {
    if answer.json()? { Ok(()) } else { Err(Failure::Refused("the server answered false".to_owned())) }
}
