//! Calls of the old servers' HTTP API. Reads use v1 or v3, and changes use v1. Checks no name.

mod accounts;
mod configs;
mod naming;

use std::collections::BTreeSet;

use hyper::StatusCode;
use serde::de::DeserializeOwned;

pub(crate) use self::naming::Verb;
use super::answers::{Envelope, Namespace, Page};
use super::client::{Answer, Client, Failure};

/// How often a list is read if it changes between two pages.
const LIST_ATTEMPTS: usize = 5;

const CONFIGS: &str = "/v1/cs/configs";

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(crate) enum Api {
    V1,
    V3,
}

pub(crate) struct Source {
    client: Client,
    api: Api,
}

impl Source {
    pub(crate) fn new(client: Client, api: Api) -> Source {
        Source { client, api }
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// With v3 if the server has it.
    pub(super) async fn detect(client: Client) -> Result<Source, Failure> {
        let has_v3 = client.get("/v3/admin/core/namespace/list", &[]).await?.status == StatusCode::OK;
        // Without v1, the error of v3 is the one to show.
        let is_v3 = has_v3 || client.get("/v1/console/namespaces", &[]).await?.is_absent();
        Ok(Source::new(client, if is_v3 { Api::V3 } else { Api::V1 }))
    }

    /// Whether the server lacks the operators' routes of v1, and has those of v3.
    pub(super) async fn needs_v3(client: &Client) -> Result<bool, Failure> {
        Ok(client.get("/v1/console/namespaces", &[]).await?.is_absent()
            && !client.get("/v3/admin/core/namespace/list", &[]).await?.is_absent())
    }

    pub(crate) async fn namespaces(&self) -> Result<Vec<Namespace>, Failure> {
        let path = self.choose("/v1/console/namespaces", "/v3/admin/core/namespace/list");
        self.client.get(path, &[]).await?.json().map(|Envelope { data }| data)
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
            let mut items = BTreeSet::new();
            let mut total = None;
            let mut count = 0;
            for number in 1_u64.. {
                let number = number.to_string();
                let before = items.len();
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

    fn choose(&self, v1: &'static str, v3: &'static str) -> &'static str {
        if self.api == Api::V1 { v1 } else { v3 }
    }
}
