//! A model of the driver: it runs one controller for each member that takes itself for the leader. Decides nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use node::{Answer, Event, NodeId, RequestTag};
use resp::Value;
use sim::ensemble::Answered;

use super::super::milliseconds;
use super::super::server::{address, index_of};
use super::run::{Due, NAME, Request, Run};
use crate::command::Kind;
use crate::controller::{Action, Change, Command, Controller, Input, Reply};
use crate::tables::{self, ReplicaSet};

/// A member, and a term that it leads.
pub(super) type Leader = (NodeId, u64);

/// An event for a driver. It waits while the member is paused.
pub(super) enum Notice {
    /// The member's state has changed.
    Row,
    Answer(Answered),
    /// The reply or the timeout of a request, whichever comes first.
    Reply {
        server: usize,
        request: u64,
        reply: Reply,
    },
    Closed {
        server: usize,
        connection: u64,
    },
    /// The failure detector's verdict.
    Dead(usize),
    Testimony(Input),
}

#[derive(Default)]
pub(super) struct Driver {
    /// It begins after the first proof of the term.
    controller: Option<(Controller, ReplicaSet)>,
    pub(super) wake_at: Option<Duration>,
    /// The open connection and the request under way, by server.
    pub(super) connections: BTreeMap<usize, u64>,
    requests: BTreeMap<usize, u64>,
    /// The proof or commit under way, with the name of its step.
    decision: Option<(RequestTag, Option<String>)>,
}

impl Driver {
    pub(super) fn awaits(&self, request: &Request) -> bool {
        self.requests.get(&request.server) == Some(&request.number)
    }

    pub(super) fn obstacle(&self) -> Option<&str> {
        self.controller.as_ref()?.0.obstacle()
    }
}

/// The name of a command in a step.
pub(super) fn name(command: &Command) -> String {
    format!("{command:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}

impl Run {
    pub(super) fn begin_term(&mut self, leader: Leader) {
        self.note(&format!("{} leads term {}", leader.0, leader.1));
        self.drivers.insert(leader, Driver::default());
        self.prove(leader);
    }

    pub(super) fn notify(&mut self, leader: Leader, notice: Notice) {
        let Some(driver) = self.drivers.get_mut(&leader) else { return };
        match notice {
            Notice::Testimony(input) => self.step(leader, input),
            Notice::Row => self.read_row(leader),
            Notice::Answer((tag, answer)) => {
                if let Some((_, step)) = driver.decision.take_if(|(expected, _)| *expected == tag) {
                    self.decided(leader, answer.ok(), step);
                }
            }
            Notice::Reply { server, request, reply } if driver.requests.get(&server) == Some(&request) => {
                driver.requests.remove(&server);
                match reply {
                    Reply::Answered { connection, .. } => driver.connections.insert(server, connection),
                    _ => driver.connections.remove(&server),
                };
                self.probe(leader, server);
                self.step(leader, Input::Reply(address(server), reply));
            }
            Notice::Closed { server, connection }
                if driver.connections.get(&server) == Some(&connection) && !driver.requests.contains_key(&server) =>
            {
                driver.connections.remove(&server);
                self.probe(leader, server);
                self.step(leader, Input::Closed(address(server)));
            }
            Notice::Reply { .. } | Notice::Closed { .. } => {}
            Notice::Dead(server) => self.step(leader, Input::Dead(address(server), "refused 3 connections".to_owned())),
        }
    }

    /// The verdict takes time, so the server may run again when it arrives.
    fn probe(&mut self, leader: Leader, server: usize) {
        if self.servers[server].is_dead {
            self.at(self.now + milliseconds(20), Due::Notice(leader, Notice::Dead(server)));
        }
    }

    fn decided(&mut self, leader: Leader, answer: Option<Answer>, step: Option<String>) {
        let is_success = match answer {
            Some(Answer::Barrier) => self.ensemble.published(leader.0).is_some_and(|view| view.term == leader.1),
            Some(Answer::Decided(reply)) => !Value::from_bytes(&reply).unwrap().is_error(),
            _ => false,
        };
        if let Some(step) = step.filter(|_| is_success) {
            self.pass(leader, &format!("after {step}"));
        }
        let Some(driver) = self.drivers.get(&leader) else { return };
        if driver.controller.is_some() {
            self.read_row(leader);
            self.step(leader, Input::Decided { is_success });
        } else if let Some(row) = self.row_at(leader.0).filter(|_| is_success) {
            let options = self.settings.controller_options(&row.options);
            let controller = Controller::new(leader.1, row.topology.clone(), options, self.now);
            self.drivers.get_mut(&leader).unwrap().controller = Some((controller, row));
            self.step(leader, Input::Tick);
            self.step(leader, Input::Listening(true));
        } else {
            self.prove(leader);
        }
    }

    pub(super) fn row_at(&self, member: NodeId) -> Option<ReplicaSet> {
        tables::replica_set(&self.ensemble.published(member)?.state, NAME)
    }

    fn read_row(&mut self, leader: Leader) {
        let newest = self.row_at(leader.0);
        let Some((_, known)) = self.drivers.get_mut(&leader).and_then(|driver| driver.controller.as_mut()) else {
            return;
        };
        if let Some(row) = newest.filter(|row| row != known) {
            *known = row.clone();
            self.step(leader, Input::Row(Box::new(row.topology), self.settings.controller_options(&row.options)));
        }
    }

    pub(super) fn step(&mut self, leader: Leader, input: Input) {
        let Some(Driver { controller: Some((controller, _)), wake_at, .. }) = self.drivers.get_mut(&leader) else {
            return;
        };
        let output = controller.step(input, self.now);
        assert!(output.wake_at > self.now, "the controller would spin");
        *wake_at = Some(output.wake_at);
        for action in output.actions {
            let Some(driver) = self.drivers.get_mut(&leader) else { return };
            match action {
                Action::Poll { server, timeout } => self.request(leader, index_of(&server).unwrap(), None, timeout),
                Action::Send { server, connection, command, timeout } => {
                    self.request(leader, index_of(&server).unwrap(), Some((connection, command)), timeout);
                }
                Action::Release(server) => drop(driver.connections.remove(&index_of(&server).unwrap())),
                Action::Confirm { server, is_refused } => {
                    let testimony = self.servers[index_of(&server).unwrap()].testimony(is_refused);
                    let arrival = self.now + self.latency();
                    self.at(arrival, Due::Notice(leader, Notice::Testimony(testimony)));
                }
                Action::Prove => self.prove(leader),
                Action::Commit(change) => self.commit(leader, change),
            }
        }
    }

    fn request(&mut self, leader: Leader, server: usize, send: Option<(u64, Command)>, timeout: Duration) {
        let number = self.number();
        let driver = self.drivers.get_mut(&leader).unwrap();
        assert!(driver.requests.insert(server, number).is_none(), "a server has one request under way");
        let connection = driver.connections.get(&server).copied();
        let failed = |error: &str| {
            Due::Notice(leader, Notice::Reply { server, request: number, reply: Reply::Failed(error.to_owned()) })
        };
        if let Some((expected, command)) = &send {
            if connection != Some(*expected) {
                return self.at(self.now, failed("the connection closed before the command"));
            }
            self.pass(leader, &format!("before {}", name(command)));
        }
        // A process that was stopped after its decision sends the command when it goes on.
        let sent = self.now.max(self.paused_until(leader.0));
        let request = Request { leader, number, server, connection, command: send.map(|(_, command)| command) };
        let arrival = sent + self.latency();
        self.at(arrival, Due::Request(request));
        self.at(sent + timeout, failed("timeout"));
    }

    fn prove(&mut self, leader: Leader) {
        let tag = RequestTag(self.number());
        self.drivers.get_mut(&leader).unwrap().decision = Some((tag, None));
        self.ensemble.post(leader.0, Event::Barrier { tag });
    }

    fn commit(&mut self, leader: Leader, change: Box<Change>) {
        let tag = RequestTag(self.number());
        let next = &change.topology;
        let step = match &next.failover {
            _ if next.failover == self.row.failover => None,
            Some(failover) => Some(format!("the commit of {:?}", failover.phase())),
            None if next.epoch == self.row.epoch => Some("the commit of the abort".to_owned()),
            None => Some("the commit of the switch".to_owned()),
        };
        self.drivers.get_mut(&leader).unwrap().decision = Some((tag, step.clone()));
        for record in &change.records {
            self.note(&format!("{} proposes: {}: {}: {}", leader.0, record.action, record.cause, record.evidence));
        }
        step.iter().for_each(|step| self.pass(leader, &format!("before {step}")));
        if self.drivers.contains_key(&leader) {
            self.submit(leader.0, tag, Kind::Change(change));
            step.iter().for_each(|step| self.pass(leader, &format!("during {step}")));
        }
    }
}
