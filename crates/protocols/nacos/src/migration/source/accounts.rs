//! Calls about the users, roles and permissions of the old servers.

use hyper::Method;

use super::{Api, CONFIGS, Source};
use crate::auth::names_public;
use crate::migration::answers::Accounts;
use crate::migration::client::{Call, Failure};

const ACCOUNT_PAGE: &str = "500";
const THIRD: [u32; 3] = [3, 0, 0];

impl Source {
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

    /// `None` if the server has no list of users.
    pub(crate) async fn accounts(&self) -> Result<Option<Accounts>, Failure> {
        let path = self.choose("/v1/auth/users", "/v3/auth/user/list");
        let query = [("search", "accurate"), ("username", ""), ("role", ""), ("pageSize", ACCOUNT_PAGE)];
        let users = match self.list(path, &query).await {
            Err(refused @ Failure::Refused(_)) => {
                let first = self.client.get(path, &[&query[..], &[("pageNo", "1")]].concat()).await?;
                return if first.is_absent() { Ok(None) } else { Err(refused) };
            }
            users => users?,
        };
        let mut accounts = Accounts {
            users,
            bindings: self.list(self.choose("/v1/auth/roles", "/v3/auth/role/list"), &query).await?,
            permissions: self.list(self.choose("/v1/auth/permissions", "/v3/auth/permission/list"), &query).await?,
            version: None,
        };
        if accounts.permissions.iter().any(|permission| names_public(&permission.resource)) {
            accounts.version = self.version_of_rules().await?;
        }
        Ok(Some(accounts))
    }

    async fn version_of_rules(&self) -> Result<Option<[u32; 3]>, Failure> {
        if self.api == Api::V3 {
            return Ok(Some(THIRD));
        }
        let answer = self.client.get("/v1/console/server/state", &[]).await?;
        if answer.is_absent() {
            // Nacos 3 serves the routes of its console on another port.
            let newer = self.client.get("/v3/admin/core/state", &[]).await?;
            return if newer.is_absent() { Ok(None) } else { newer.body().map(|_| Some(THIRD)) };
        }
        let state: serde_json::Value = answer.json()?;
        // A member names the version of its API, which is older than its rules.
        if state["datasource_platform"] == "conclave" {
            return Ok(Some(THIRD));
        }
        Ok(state["version"].as_str().and_then(parse_version))
    }
}

/// The first three numbers of a version such as `2.2.0.1` or `2.3.0-BETA`.
fn parse_version(text: &str) -> Option<[u32; 3]> {
    let mut numbers = text.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
    Some([numbers.next()?, numbers.next()?, numbers.next()?])
}
