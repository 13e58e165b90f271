//! Browsing of broker sets, brokers and topics for the console. Changes nothing.

mod brokers;
mod topics;

use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Collection, Entry, Listing, Query, readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};
use node::Handle;
use state::State;

use crate::settings::RocketMqSettings;

const SETS: &str = "broker_sets";
const BROKERS: &str = "brokers";
const TOPICS: &str = "topics";

const SETS_TITLE: Text = Text::new("Broker sets", "Broker 组");
const BROKERS_TITLE: Text = Text::new("Brokers", "Broker");
const TOPICS_TITLE: Text = Text::new("Topics", "主题");

const COLLECTIONS: &[Collection] = &[
    Collection::new(SETS, SETS_TITLE),
    Collection::new(BROKERS, BROKERS_TITLE),
    Collection::new(TOPICS, TOPICS_TITLE),
];

/// The bytes that a scan is charged for one lookup or seek.
const SEEK_BYTES: usize = 512;

/// The browser of one member.
pub(crate) struct RocketMqBrowser {
    pub(crate) member: Handle,
    pub(crate) settings: RocketMqSettings,
}

impl Browser for RocketMqBrowser {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        let view = readable_state(&self.member)?;
        list(&view, &self.settings, caller, collection, query)
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "broker_sets", about: "broker sets with their masters and replicas" },
            ResourceKind { name: "brokers", about: "brokers in the routes" },
            ResourceKind { name: "topics", about: "topics with their queues, once for each broker set" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        list_all(&self.member.view(), kind, query)
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let view = readable_state(&self.member)?;
        read(&view, &self.settings, caller, collection, name)
    }
}

/// One page of a collection.
pub(crate) fn list(
    state: &State,
    settings: &RocketMqSettings,
    caller: &Caller,
    collection: &str,
    query: &Query,
) -> BrowseResult<Listing> {
    caller.check_certificate(settings.listener.demands_certificates())?;
    match collection {
        SETS | BROKERS => Ok(list_all(state, collection, query)),
        TOPICS if settings.list_all_topics => Ok(topics::list(state, query)),
        TOPICS => Err(BrowseError::new(
            BrowseErrorKind::NotAllowed,
            "topics are not listed: rocketmq.list_all_topics is false",
        )),
        _ => Err(BrowseError::not_found("collection")),
    }
}

/// One page of a kind of resource.
pub(crate) fn list_all(state: &State, kind: &str, query: &Query) -> Listing {
    match kind {
        SETS => brokers::list_sets(state, query),
        BROKERS => brokers::list_brokers(state, query),
        _ => topics::list_routes(state, query),
    }
}

/// One item of a collection.
pub(crate) fn read(
    state: &State,
    settings: &RocketMqSettings,
    caller: &Caller,
    collection: &str,
    name: &[u8],
) -> BrowseResult<Entry> {
    caller.check_certificate(settings.listener.demands_certificates())?;
    // A zero byte ends a part of a key.
    let name = str::from_utf8(name).ok().filter(|name| !name.contains('\0'));
    let (entry, kind) = match collection {
        SETS => (name.and_then(|name| brokers::read_set(state, name, settings.list_all_topics)), "broker set"),
        BROKERS => (name.and_then(|name| brokers::read_broker(state, name)), "broker"),
        TOPICS => (name.and_then(|name| topics::read(state, name)), "topic"),
        _ => (None, "collection"),
    };
    entry.ok_or_else(|| BrowseError::not_found(kind))
}
