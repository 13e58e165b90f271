//! Orders as the queries of pages, and the sentences of their refusals.

use std::collections::BTreeMap;

use admin::{ADMIN, Failed, Order, PEER};
use node::{Failure, Reason, Refused};

use crate::html::visible;
use crate::query::{Link, Query};
use crate::words::{Language, members as words};

/// The kinds of orders that the console gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Add,
    Promote,
    Remove,
    Lead,
}

impl Kind {
    /// The kind with this name in a query.
    pub(super) fn named(name: Option<&str>) -> Option<Kind> {
        [Kind::Add, Kind::Promote, Kind::Remove, Kind::Lead].into_iter().find(|kind| Some(kind.name()) == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Add => "add",
            Kind::Promote => "promote",
            Kind::Remove => "remove",
            Kind::Lead => "lead",
        }
    }

    /// The preview of this order for a listed member.
    pub(super) fn link(self, member: &str) -> Link {
        Link::to("member-preview").with("order", self.name()).with("member", member)
    }

    pub(super) fn title(self, language: Language, member: &str) -> String {
        let member = visible(member);
        match self {
            Kind::Add => words::add_title(language, member),
            Kind::Promote => words::promote_title(language, member),
            Kind::Remove => words::remove_title(language, member),
            Kind::Lead => words::lead_title(language, member),
        }
    }

    /// The sentence after the order.
    pub(super) fn done(self, language: Language, member: &str) -> String {
        match self {
            Kind::Add => words::added(language, member),
            Kind::Promote => words::promoted(language, member),
            Kind::Remove => words::removed(language, member),
            Kind::Lead => words::leads(language, member),
        }
    }
}

/// An order as a user gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) kind: Kind,
    pub(super) member: String,
    pub(super) order: Order,
}

/// The name of the field for the address of a port.
pub(super) fn port_field(port: &str) -> String {
    format!("port-{port}")
}

impl Request {
    /// Reads a query. `protocols` are the names of the optional ports. The error is a sentence.
    pub(super) fn read(language: Language, query: &Query, protocols: &[&str]) -> Result<Request, String> {
        let kind = Kind::named(query.text("order")).ok_or(language.of(words::INVALID_ORDER))?;
        let is_given = |field: &str| query.bytes(field).is_some_and(|value| !value.trim_ascii().is_empty());
        let required = |field: &str| match query.text(field) {
            Some(text) if is_given(field) => Ok(text),
            _ => Err(words::invalid_text(language, field)),
        };

        // The name of a listed member may have blanks at its ends.
        let member = required("member").map(|name| if kind == Kind::Add { name.trim() } else { name })?.to_owned();

        let order = match kind {
            Kind::Promote => Order::Promote { member: member.clone() },
            Kind::Remove => Order::Remove { member: member.clone() },
            Kind::Lead => Order::Lead { member: Some(member.clone()) },
            Kind::Add => {
                let address = |port: &str| required(&port_field(port)).map(|address| address.trim().to_owned());
                let peer = address(PEER)?;
                let mut client = BTreeMap::new();
                for port in protocols.iter().copied().filter(|port| is_given(&port_field(port))).chain([ADMIN]) {
                    client.insert(port.to_owned(), address(port)?);
                }

                let priority = if is_given("priority") { query.number("priority") } else { Some(0) };
                let priority = priority.ok_or(language.of(words::INVALID_PRIORITY))?;
                Order::Add { name: member.clone(), peer, client, id: 0, priority, learner: is_given("learner") }
            }
        };
        Ok(Request { kind, member, order })
    }
}

/// The sentence for a failed order about `member`. It may hold users' text.
pub(super) fn refusal(language: Language, member: &str, failed: &Failed) -> String {
    match failed {
        Failed::Unknown(name) => words::unknown(language, name),
        Failed::Outdated => language.of(words::OUTDATED).to_owned(),
        Failed::Unanswered(Failure::NotApplied(Reason::NoLeader)) => language.of(words::NO_LEADER).to_owned(),
        Failed::Unanswered(Failure::NotApplied(reason)) => words::not_applied(language, reason),
        Failed::Unanswered(Failure::Unknown(reason)) => words::outcome_unknown(language, reason),
        Failed::Refused(refused) => match refused {
            Refused::Unknown(_) => words::unknown(language, member),
            Refused::NameTaken(name) => words::name_taken(language, name),
            Refused::AddressTaken(address) => words::address_taken(language, address),
            Refused::NotALearner(_) => words::already_voter(language, member),
            Refused::NotCaughtUp(_) => words::not_caught_up(language, member),
            Refused::TooManyLearners { limit } => words::too_many_learners(language, limit),
            Refused::TooManyVoters { limit } => words::too_many_voters(language, limit),
            Refused::LastVoter(_) => words::last_voter(language, member),
            Refused::WouldLoseQuorum { healthy, needed } => words::would_lose_quorum(language, healthy, needed),
            Refused::ChangeInFlight => language.of(words::IN_FLIGHT).to_owned(),
            Refused::NoSuccessor(_) => words::no_successor(language, member),
            Refused::TransferTimedOut(_) => words::transfer_timed_out(language, member),
            Refused::Exists(_) | Refused::IdUsed { .. } | Refused::Invalid(_) => refused.to_string(),
        },
    }
}
