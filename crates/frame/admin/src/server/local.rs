//! Calls for other crates of the same process: this member's reports, its protocols, and the other members. Checks no role.

use std::sync::Arc;
use std::time::Duration;

use frontend::view::Browser;
use frontend::{Component, FrontEnd, ProtocolView};
use hyper::Request;
use node::Handle;
use serde::de::DeserializeOwned;

use crate::cluster::client::{self, Authentication, Credentials, GET_TIMEOUT};
use crate::cluster::source::{Source, of_report};
use crate::protocols::{Server, Unavailable};
use crate::{Admin, ProtocolOptions, Report, Role, ViewReport};

impl Admin {
    /// The member's name.
    #[must_use]
    pub fn member(&self) -> &str {
        &self.member
    }

    /// The ensemble's name.
    #[must_use]
    pub fn ensemble(&self) -> &str {
        &self.ensemble
    }

    /// The running member. `None` while it reads its log.
    #[must_use]
    pub fn handle(&self) -> Option<&Handle> {
        self.handle.get()
    }

    /// The role of a client without a certificate of the members.
    #[must_use]
    pub fn anonymous_role(&self) -> Role {
        self.anonymous_role
    }

    /// The named operators and readers.
    #[must_use]
    pub fn accounts(&self) -> &crate::Accounts {
        &self.access.accounts
    }

    /// Whether the value of a `Host` header can only mean this member.
    #[must_use]
    pub fn knows_host(&self, host: &str) -> bool {
        self.hosts.know_address(host)
    }

    /// The answer of `/view` for this role. It waits at most `wait` for the summaries. `None` while the member reads its log.
    pub async fn view(&self, role: Role, wait: Duration) -> Option<ViewReport> {
        Some(ViewReport::of_all(self, self.handle()?, wait).await.for_role(role))
    }

    /// All protocols of the program, served or not.
    pub fn front_ends(&self) -> impl Iterator<Item = &'static FrontEnd> {
        self.all_protocols().map(|options| options.front_end)
    }

    /// All protocols and services of the program.
    pub fn components(&self) -> impl Iterator<Item = Component> {
        self.slots.iter().map(|slot| slot.component)
    }

    /// The protocols for which the member has an address, and the services. The calls below take their names.
    pub fn served_components(&self) -> impl Iterator<Item = Component> {
        self.served().map(|slot| slot.component)
    }

    /// The protocols for which the member has an address.
    pub fn protocols(&self) -> impl Iterator<Item = &ProtocolOptions> {
        self.all_protocols().filter(|options| options.is_served)
    }

    /// The browser of a protocol, if it has one. Call its methods inside [`Admin::call`] and [`Admin::run`].
    pub fn browser(&self, protocol: &str) -> Result<Option<Arc<dyn Browser>>, Unavailable> {
        Ok(self.server(protocol)?.browser())
    }

    /// Reads the view of a protocol on one of its blocking threads. A few calls run at a time, and further ones wait.
    pub async fn call<T: Send + 'static>(
        &self,
        protocol: &str,
        read: impl FnOnce(&dyn ProtocolView) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        self.server(protocol)?.call(read).await
    }

    /// Runs a task on the runtime of a protocol. The task [goes on to its end](node::spawn_for_client) if the caller leaves.
    pub async fn run<T: Send + 'static>(
        &self,
        protocol: &str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Unavailable> {
        Ok(self.server(protocol)?.run(task).await?)
    }

    fn server(&self, protocol: &str) -> Result<Arc<Server>, Unavailable> {
        self.served().find(|slot| slot.name() == protocol).ok_or(Unavailable::NotServed)?.server()
    }

    /// All members that have an admin address. [`Source::is_named`] marks this one. Empty while it reads its log.
    #[must_use]
    pub fn sources(&self) -> Vec<Source> {
        self.status().map(|status| of_report(&Report::of(&status))).unwrap_or_default()
    }

    /// The JSON at `path` of a member's admin address, within 2 s. With a certificate, this member asks as an operator.
    ///
    /// # Errors
    /// The member does not answer. An answer other than 200 is a [`client::HttpError`].
    pub async fn ask<T: DeserializeOwned>(&self, address: &str, path: &str) -> anyhow::Result<T> {
        self.send(address, path, None).await
    }

    /// The same for a POST with a body in JSON, within 30 s. The order may arrive twice, so a repetition must do no harm.
    ///
    /// # Errors
    /// See [`Admin::ask`].
    pub async fn order<T: DeserializeOwned>(
        &self,
        address: &str,
        path: &str,
        order: &impl serde::Serialize,
    ) -> anyhow::Result<T> {
        self.send(address, path, Some(serde_json::to_string(order)?)).await
    }

    async fn send<T: DeserializeOwned>(&self, address: &str, path: &str, body: Option<String>) -> anyhow::Result<T> {
        let own = self.encryption.clone().map(Credentials::Member);
        let request = || {
            if body.is_some() {
                Request::post(path).header("content-type", "application/json")
            } else {
                Request::get(path)
            }
        };
        let open = |authentication| client::open(address, authentication, request(), body.clone().unwrap_or_default());
        let page = async {
            let Some(own @ Credentials::Member(encryption)) = &own else { return open(None).await };
            match open(Some(Authentication { credentials: own, listed: None })).await {
                // While TLS is being introduced, the other member may have no certificate yet.
                Err(error) if encryption.optional && !error.is::<client::HttpError>() => open(None).await,
                answer => answer,
            }
        };
        client::decode(address, path, page, if body.is_some() { client::ORDER_TIMEOUT } else { GET_TIMEOUT }).await
    }
}
