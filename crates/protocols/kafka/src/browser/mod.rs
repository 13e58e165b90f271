//! Browsing of topics, partitions, brokers and their placement for the console, with the users and ACLs of the port. Operators drain brokers.

pub(crate) mod entries;
pub(crate) mod grid;
pub(crate) mod lists;
mod login;

use std::sync::Arc;

use frontend::BoxFuture;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Collection, Entry, Input, Listing, Login, Preview, Query,
    TaskRequest, TaskResult, readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};

use crate::balance::tasks;
use crate::prepare::{Operation, Rights};
use crate::serve::Shared;
use crate::tables::Tables;

const TOPICS: &str = "topics";
const PARTITIONS: &str = "partitions";
const OFFLINE: &str = "offline_partitions";
const OUT_OF_SYNC: &str = "under_replicated_partitions";
const BROKERS: &str = "brokers";
const PLACEMENT: &str = "placement";
/// The only item of [`PLACEMENT`].
const CLUSTER: &str = "cluster";

const COLLECTIONS: &[Collection] = &[
    Collection { has_values: true, ..Collection::new(TOPICS, Text::new("Topics", "主题")) },
    Collection::new(PARTITIONS, Text::new("Partitions", "分区")),
    Collection::new(OFFLINE, Text::new("Offline partitions", "离线分区")),
    Collection::new(OUT_OF_SYNC, Text::new("Under-replicated partitions", "副本未同步的分区")),
    Collection { tasks: tasks::TASKS, ..Collection::new(BROKERS, Text::new("Brokers", "Broker")) },
    Collection::new(PLACEMENT, Text::new("Placement", "副本分布")),
];

/// The browser of one member.
pub(crate) struct KafkaBrowser(pub(crate) Arc<Shared>);

impl Browser for KafkaBrowser {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn has_login(&self) -> bool {
        self.0.settings.has_sasl()
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        let shared = Arc::clone(&self.0);
        let user = user.to_owned();
        let password = password.to_owned();
        Box::pin(async move {
            let checked = tokio::task::spawn_blocking(move || login::log_in(&shared, user, &password));
            checked.await.map_err(|error| BrowseError::new(BrowseErrorKind::Unavailable, error))?
        })
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        let view = readable_state(&self.0.member)?;
        let rights = login::rights(&self.0, Tables(&view), caller)?;
        lists::list(Tables(&view), &rights, collection, query)
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "brokers", about: "registered brokers with their states and listeners" },
            ResourceKind { name: "topics", about: "topics with their partition counts" },
            ResourceKind { name: "partitions", about: "partitions with their leaders and replicas" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        lists::list(Tables(&self.0.member.view()), &Rights::unlimited(), kind, query).unwrap_or_default()
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let view = readable_state(&self.0.member)?;
        let rights = login::rights(&self.0, Tables(&view), caller)?;
        let tables = Tables(&view);
        let observed = || self.0.balance.observed();
        let entry = entries::read(tables, &rights, collection, name)?;
        let grid = match collection {
            TOPICS => grid::of_topic(tables, &rights, &String::from_utf8_lossy(name), &observed()),
            PLACEMENT => Some(grid::of_cluster(tables, &rights, &observed())),
            _ => None,
        };
        let offer = if collection == BROKERS && caller.is_operator { tasks::offer(tables, name) } else { None };
        Ok(Entry { grid, tasks: offer.into_iter().collect(), ..entry })
    }

    fn ending_effect(&self) -> Option<Text> {
        Some(Text::new(
            "A running broker keeps its session and its partitions, and connects again.",
            "运行中的 Broker 会保留其会话和分区，并重新连接。",
        ))
    }

    fn inputs(&self, caller: &Caller, collection: &str, _: &TaskRequest) -> BrowseResult<Vec<Input>> {
        self.admit_task(caller, collection).map(|()| Vec::new())
    }

    fn preview(&self, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<Preview> {
        self.admit_task(caller, collection)?;
        tasks::preview(&self.0, request)
    }

    fn run<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        request: TaskRequest,
    ) -> BoxFuture<'a, BrowseResult<TaskResult>> {
        Box::pin(async move {
            self.admit_task(caller, collection)?;
            tasks::run(&self.0, &request).await
        })
    }
}

impl KafkaBrowser {
    /// A drain is an order of the admin address, so no ACL replaces the role.
    fn admit_task(&self, caller: &Caller, collection: &str) -> BrowseResult<()> {
        if collection != BROKERS {
            return Err(BrowseError::not_found("task"));
        }
        let view = readable_state(&self.0.member)?;
        require_cluster(&login::rights(&self.0, Tables(&view), caller)?)?;
        let message = "draining a broker needs the role operator: use the link of `conclave console`";
        if caller.is_operator { Ok(()) } else { Err(BrowseError::new(BrowseErrorKind::NotAllowed, message)) }
    }
}

/// Refuses a caller that may not see the brokers.
fn require_cluster(rights: &Rights<'_>) -> BrowseResult<()> {
    if rights.allow_on_cluster(Operation::Describe) { Ok(()) } else { Err(denied("the cluster")) }
}

fn denied(resource: &str) -> BrowseError {
    BrowseError::new(
        BrowseErrorKind::NotAllowed,
        format_args!("authorization failed: no ACL allows Describe on {resource}"),
    )
}
