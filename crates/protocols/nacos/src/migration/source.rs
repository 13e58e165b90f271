//! Reads of a running Nacos server through its HTTP API: v3 where it has that, otherwise v1. Changes nothing there, and knows no row.

use std::collections::BTreeSet;

use hyper::StatusCode;
use serde::de::DeserializeOwned;

use super::answers::{CatalogService, Config, Envelope, Instance, Login, Name, Namespace, Page, Service};
use super::client::Client;
use crate::tables::namespaces::{shown_id, stored_id};

/// A page of v1 has the contents of its configurations, with up to 10 MiB each.
const CONFIG_PAGE: &str = "20";
const SERVICE_PAGE: &str = "200";
/// The instances of a cluster have no order, so one page holds them all.
const INSTANCE_PAGE: &str = "1000000";

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Api {
    V1,
    V3,
}

pub(super) struct Source {
    client: Client,
    api: Api,
}

impl Source {
    /// Logs in, and finds the version of the API unless it is given.
    pub(super) fn open(mut client: Client, login: Option<(&str, &str)>, api: Option<Api>) -> Result<Source, String> {
        if let Some((username, password)) = login {
            let form = [("username", username), ("password", password)];
            let mut answer = client.post("/v3/auth/user/login", &form)?;
            if answer.status != StatusCode::OK {
                let older = client.post("/v1/auth/users/login", &form)?;
                if !is_absent(older.status) {
                    answer = older;
                }
            }
            client.token = Some(answer.json::<Login>()?.access_token);
        }
        let api = match api {
            Some(api) => api,
            None if client.get("/v3/admin/core/namespace/list", &[])?.status == StatusCode::OK => Api::V3,
            // The error of v3 is then the one to show.
            None if is_absent(client.get("/v1/console/namespaces", &[])?.status) => Api::V3,
            None => Api::V1,
        };
        Ok(Source { client, api })
    }

    pub(super) fn namespaces(&mut self) -> Result<Vec<Namespace>, String> {
        let path = self.choose("/v1/console/namespaces", "/v3/admin/core/namespace/list");
        self.client.get(path, &[])?.json().map(|Envelope { data }| data)
    }

    pub(super) fn configs(&mut self, namespace: &str) -> Result<BTreeSet<Name>, String> {
        let query = [
            self.config_namespace(namespace),
            // In a blurred search of older servers, the `_` of a namespace matches any character.
            ("search", "accurate"),
            ("dataId", ""),
            (self.choose("group", "groupName"), ""),
            ("pageSize", CONFIG_PAGE),
        ];
        self.list(self.choose("/v1/cs/configs", "/v3/admin/cs/config/list"), &query)
    }

    pub(super) fn config(&mut self, namespace: &str, name: &Name) -> Result<Config, String> {
        let query = [
            self.config_namespace(namespace),
            ("show", "all"),
            ("dataId", name.name.as_str()),
            (self.choose("group", "groupName"), name.group.as_str()),
        ];
        self.read(self.choose("/v1/cs/configs", "/v3/admin/cs/config"), &query)
    }

    pub(super) fn services(&mut self, namespace: &str) -> Result<BTreeSet<Name>, String> {
        let query = [
            ("namespaceId", shown_id(namespace)),
            ("withInstances", "false"),
            (self.choose("hasIpCount", "ignoreEmptyService"), "false"),
            ("pageSize", SERVICE_PAGE),
        ];
        self.list(self.choose("/v1/ns/catalog/services", "/v3/admin/ns/service/list"), &query)
    }

    /// A service with all its instances, also the disabled ones.
    pub(super) fn service(&mut self, namespace: &str, name: &Name) -> Result<(Service, Vec<Instance>), String> {
        let (namespace, grouped) = (("namespaceId", shown_id(namespace)), format!("{}@@{}", name.group, name.name));
        let apart = [namespace, ("groupName", name.group.as_str()), ("serviceName", name.name.as_str())];
        let joined = [namespace, ("groupName", name.group.as_str()), ("serviceName", grouped.as_str())];
        let mut instances: Vec<Instance> = Vec::new();
        if self.api == Api::V3 {
            let service: Service = self.read("/v3/admin/ns/service", &apart)?;
            for cluster in service.cluster_map.keys() {
                let query = [&apart[..], &[("clusterName", cluster.as_str())]].concat();
                instances.extend(self.read::<Vec<Instance>>("/v3/admin/ns/instance/list", &query)?);
            }
            return Ok((service, instances));
        }
        let CatalogService { mut service, clusters } = self.read("/v1/ns/catalog/service", &joined)?;
        for cluster in clusters {
            let page = [("clusterName", cluster.name.as_str()), ("pageNo", "1"), ("pageSize", INSTANCE_PAGE)];
            let page: Page<Instance> = self.read("/v1/ns/catalog/instances", &[joined, page].concat())?;
            if page.items.len() != page.total {
                return Err(format!("{grouped}: the server lists {} of {} instances", page.items.len(), page.total));
            }
            instances.extend(page.items);
            service.cluster_map.insert(cluster.name.clone(), cluster);
        }
        if instances.is_empty() {
            // Only v2 tells the kind of an empty service. Nacos 1 has neither v2 nor kinds.
            let answer = self.client.get("/v2/ns/service", &apart)?;
            if !is_absent(answer.status) {
                service.ephemeral = answer.json::<Envelope<Service>>()?.data.ephemeral;
            }
        }
        Ok((service, instances))
    }

    /// All pages of a list. It fails if the list changes meanwhile: an item may have slipped between two pages.
    fn list(&mut self, path: &str, query: &[(&str, &str)]) -> Result<BTreeSet<Name>, String> {
        let (mut names, mut total, mut number) = (BTreeSet::new(), None, 0_u64);
        loop {
            number += 1;
            let (shown, before) = (number.to_string(), names.len());
            let page: Page<Name> = self.read(path, &[query, &[("pageNo", shown.as_str())]].concat())?;
            names.extend(page.items);
            let is_steady = *total.get_or_insert(page.total) == page.total;
            if is_steady && names.len() == page.total {
                return Ok(names);
            }
            if !is_steady || names.len() == before || names.len() > page.total {
                return Err(format!(
                    "{path}: the list changed during the import: {} of {} items were read. Pause changes, and import again",
                    names.len(),
                    page.total
                ));
            }
        }
    }

    fn read<T: DeserializeOwned>(&mut self, path: &str, query: &[(&str, &str)]) -> Result<T, String> {
        let answer = self.client.get(path, query)?;
        match self.api {
            Api::V1 => answer.json(),
            Api::V3 => answer.json().map(|Envelope { data }| data),
        }
    }

    fn config_namespace<'a>(&self, namespace: &'a str) -> (&'static str, &'a str) {
        match self.api {
            Api::V1 => ("tenant", stored_id(namespace)),
            Api::V3 => ("namespaceId", shown_id(namespace)),
        }
    }

    fn choose(&self, v1: &'static str, v3: &'static str) -> &'static str {
        if self.api == Api::V1 { v1 } else { v3 }
    }
}

/// Whether the server lacks this version of the API.
fn is_absent(status: StatusCode) -> bool {
    [StatusCode::NOT_FOUND, StatusCode::GONE, StatusCode::NOT_IMPLEMENTED].contains(&status)
}
