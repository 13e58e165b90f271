//! Replica sets in the console, and the planned failover as a task. Shows no password.

mod failover;
pub(crate) mod labels;

use std::future::ready;
use std::sync::Arc;

use frontend::BoxFuture;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Collection, Entry, Input, Listing, Login, Preview, Query, Row,
    Scan, Table, TaskRequest, TaskResult, newest_state, readable_state,
};
use frontend::view::{Browser, ResourceKind, Severity, Text};
use node::{Handle, View};
use resp::Password;

use self::failover::FAILOVER;
pub(crate) use self::labels::LABELS;
use crate::command::Kind;
use crate::controller::{Mode, Phase, Topology};
use crate::driver::{Observations, SetObservations};
use crate::serve::submit;
use crate::tables::{self, ReplicaSet};
use crate::view;

const SETS: Collection =
    Collection { tasks: &[FAILOVER], ..Collection::new("sets", Text::new("Replica sets", "主从组")) };

/// The browser of one member.
pub(crate) struct SentinelBrowser {
    pub(crate) member: Handle,
    pub(crate) password: Password,
    pub(crate) demands_certificates: bool,
    pub(crate) observations: Observations,
}

impl Browser for SentinelBrowser {
    fn collections(&self) -> &'static [Collection] {
        &[SETS]
    }

    fn has_login(&self) -> bool {
        self.password.is_required()
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(ready(self.password.login(user, password)))
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        self.admit(caller, collection).map(|_| self.list_all(collection, query))
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[ResourceKind { name: "sets", about: "replica sets with their masters and replicas" }]
    }

    fn list_all(&self, _: &str, query: &Query) -> Listing {
        let view = self.member.view();
        let mut scan = Scan::new(query);
        // The row holds `auth-pass`, so a search must not see its bytes.
        scan.table_by_key(&view, tables::SETS, |name, stored| {
            Some(set_row(name, &tables::decode::<ReplicaSet>(stored.value()).topology))
        });
        scan.finish_of(view.len(tables::SETS))
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let view = self.admit(caller, collection)?;
        let set = tables::replica_set(&view, name).ok_or_else(|| BrowseError::not_found("replica set"))?;
        let ReplicaSet { topology, options, changed_unix_milliseconds } = set;
        let observed = self.observations.of_set(name);
        let entry = Entry { tasks: vec![(&FAILOVER).into()], ..Entry::of(set_row(name, &topology)) };
        let entry = entry
            .field("changed_unix_milliseconds", changed_unix_milliseconds)
            .field("down_after_milliseconds", options.down_after_milliseconds)
            .field("failover_timeout_milliseconds", options.failover_timeout_milliseconds)
            .field("parallel_syncs", options.parallel_syncs)
            .field("fence", options.fence)
            .field("auth_user", options.auth_user)
            .field("has_password", !options.auth_pass.is_empty())
            .table(servers(&topology));
        let Some(observed) = observed else { return Ok(entry) };
        Ok(entry.table(connections(&observed)).field("obstacle", observed.obstacle))
    }

    fn inputs(&self, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
        topology_of(&*self.admit(caller, collection)?, request).map(|_| Vec::new())
    }

    fn preview(&self, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<Preview> {
        let topology = topology_of(&*self.admit(caller, collection)?, request)?;
        Ok(failover::preview(&topology, self.observations.of_set(request.name()).as_ref()))
    }

    fn run<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        request: TaskRequest,
    ) -> BoxFuture<'a, BrowseResult<TaskResult>> {
        Box::pin(async move {
            self.admit(caller, collection)?;
            let topology = topology_of(&*newest_state(&self.member).await?, &request)?;
            request.check_token(&failover::token(&topology))?;
            let reply = submit(&self.member, request.name(), Kind::Failover(())).await?;
            reply
                .as_error()
                .map_or(Ok(TaskResult::default()), |error| Err(BrowseError::new(BrowseErrorKind::Conflict, error)))
        })
    }
}

impl SentinelBrowser {
    /// The state to read, for a caller that the port would serve.
    fn admit(&self, caller: &Caller, collection: &str) -> BrowseResult<Arc<View>> {
        self.password.admit(caller)?;
        caller.check_certificate(self.demands_certificates)?;
        if collection == SETS.name { readable_state(&self.member) } else { Err(BrowseError::not_found("collection")) }
    }
}

/// The set of a failover.
fn topology_of(view: &View, request: &TaskRequest) -> BrowseResult<Topology> {
    if request.task != FAILOVER.name {
        return Err(BrowseError::not_found("task"));
    }
    Ok(tables::replica_set(view, request.name()).ok_or_else(|| BrowseError::not_found("replica set"))?.topology)
}

fn set_row(name: &[u8], topology: &Topology) -> Row {
    let severity = match view::problems_of(topology) {
        [true, ..] => Some(Severity::Critical),
        problems => (problems.contains(&true) || topology.held().next().is_some()).then_some(Severity::Warning),
    };
    let mode = match topology.mode() {
        Mode::Listening => "listening",
        Mode::Active => "active",
        Mode::Following => "following",
    };
    let phase = topology.failover.as_ref().map(|failover| match failover.phase() {
        Phase::Pausing => "pausing",
        Phase::Demoting => "demoting",
        Phase::Promoting => "promoting",
        Phase::Reverting => "reverting",
    });

    Row::new(name)
        .severity(severity)
        .subject(String::from_utf8_lossy(name).into_owned())
        .field("master", topology.master.address.to_string())
        .field("master_down", topology.master.is_down)
        .field("epoch", topology.epoch)
        .field("replicas", topology.replicas.len())
        .field("promotable_replicas", view::promotable(topology).count())
        .field("mode", mode)
        .field("failover", phase)
}

fn servers(topology: &Topology) -> Table {
    let rows = topology.servers().map(|server| {
        let is_master = server.address == topology.master.address;
        let severity = if is_master { Severity::Critical } else { Severity::Warning };
        Row::new(server.address.to_string())
            .field("master", is_master)
            .field("down", server.is_down)
            .field("promotable", (!is_master).then(|| server.is_eligible() && !server.is_down))
            .field("held", server.held.as_deref())
            .field("priority", server.priority)
            .field("run_id", server.run_id.as_str())
            .severity((server.is_down || server.held.is_some()).then_some(severity))
    });
    Table::new("servers", Text::new("Servers", "服务器"), rows)
}

/// The last answers of the servers, which only the leader has.
fn connections(observed: &SetObservations) -> Table {
    let rows = observed.servers.iter().map(|(address, server)| {
        Row::new(address)
            .field("connected", server.is_connected)
            .field("offset", server.info.as_ref().map(|info| info.offset))
            .field("error", server.error.as_deref())
            .severity(server.error.is_some().then_some(Severity::Warning))
    });
    Table::new("connections", Text::new("Connections of the leader", "Leader 的连接"), rows).local()
}
