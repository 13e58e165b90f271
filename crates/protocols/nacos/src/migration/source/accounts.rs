//! Calls about the users, roles and permissions of the old servers.

use hyper::Method;

use super::{CONFIGS, Source};
use crate::migration::answers::Accounts;
use crate::migration::client::{Call, Failure};

const ACCOUNT_PAGE: &str = "500";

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
}
