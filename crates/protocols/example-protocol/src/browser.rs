//! Data for the console and `/view`: the list of counters, one counter, and an action on it.

use std::sync::Arc;

use frontend::BoxFuture;
use frontend::view::browser::{
    Action, BrowseError, BrowseErrorKind, BrowseResult, Browser, Caller, Change, Collection, Entry, Listing, Login,
    Query, Row, Scan, readable_state,
};
use frontend::view::{ResourceKind, Text};
use node::{StreamId, View};

use crate::command::Kind;
use crate::serve::Shared;
use crate::tables::{PROTOCOL, TOTALS, decode};

const COUNTERS: Collection = Collection::new("counters", Text::new("Counters", "计数器"));

const ADD_ONE: Action = Action::new(
    "add_one",
    Text::new("Add 1", "加 1"),
    Text::new("The total grows by 1, and watchers are notified.", "总数加 1，并通知监听者。"),
);

frontend::labels! {
    problems {
        CONNECTION_LIMIT = "connection_limit": "members that refuse connections", "拒绝连接的节点";
            advice: "Raise counter.connections.", "请调大 counter.connections。";
    }
    fields {
        counters: "Counters", "计数器";
        total: "Total", "总数";
    }
}

impl Shared {
    /// The state to read. Refuses what the port refuses, and an unknown collection.
    fn state(&self, caller: &Caller, collection: &str) -> BrowseResult<Arc<View>> {
        caller.check_certificate(self.settings.listener.demands_certificates())?;
        self.password.admit(caller)?;
        if collection != COUNTERS.name {
            return Err(BrowseError::not_found("collection"));
        }
        readable_state(&self.member)
    }
}

fn describe(row: Row, stored: &state::Row) -> Row {
    let subject = String::from_utf8_lossy(&row.name).into_owned();
    row.subject(subject).field("total", decode(stored.value()))
}

impl Browser for Shared {
    fn has_login(&self) -> bool {
        self.password.is_required()
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(async move { self.password.login(user, password) })
    }

    fn collections(&self) -> &'static [Collection] {
        &[COUNTERS]
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[ResourceKind { name: "counters", about: "counters with their totals" }]
    }

    fn list_all(&self, _: &str, query: &Query) -> Listing {
        let mut scan = Scan::new(query);
        scan.table(&self.member.view(), TOTALS, COUNTERS.separator, describe);
        scan.finish()
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        self.state(caller, collection).map(|_| self.list_all(collection, query))
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let view = self.state(caller, collection)?;
        let stored = view.get(TOTALS, name).ok_or_else(|| BrowseError::not_found("counter"))?;
        Ok(Entry { actions: vec![ADD_ONE], ..Entry::of(describe(Row::new(name), stored)) })
    }

    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(async move {
            let Change::Act { name, action, .. } = change else { return Err(BrowseError::unsupported("this change")) };
            // The counter exists, so its name has passed the checks of the port.
            self.read(caller, collection, &name)?;
            if action != ADD_ONE.name {
                return Err(BrowseError::not_found("action"));
            }
            let request = Kind::Add(1).request(&String::from_utf8_lossy(&name));
            let reply = self.member.submit(PROTOCOL, StreamId::NONE, request).await?;
            let line = String::from_utf8_lossy(&reply.bytes);
            line.strip_prefix("error: ").map_or(Ok(()), |why| Err(BrowseError::new(BrowseErrorKind::Invalid, why)))
        })
    }
}
