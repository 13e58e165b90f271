//! Watches that are set, asked for and removed by themselves, not by a read.

use std::borrow::Cow;

use state::Work;

use super::client::Client;
use crate::auth;
use crate::error::Code;
use crate::tables::{Tree, zxid};
use crate::watch::{Selection, WatchType};
use crate::wire::{Event, EventKind, OpCode, PathWithNumber, Reader, SetWatchesRequest, Writer, permission};

/// The zxid of events that tell what was missed: which transaction it was, nobody knows any more.
const UNKNOWN_ZXID: i64 = -1;

/// The work after which other connections get their turn.
const COST_PER_STEP: u64 = 8192;

impl Client {
    /// setWatches, setWatches2: a client that comes from another connection watches on. What it missed is told at
    /// once, in the order of its lists, and the watch that would have told it is spent.
    pub(super) async fn set_watches(&mut self, xid: i32, opcode: OpCode, body: &[u8]) {
        let request = match SetWatchesRequest::read(opcode, &mut Reader::new(body)) {
            Ok(request) => request,
            Err(malformed) => return self.answer_now(xid, malformed.into(), &[]).await,
        };
        let lists = [
            (WatchType::Data, false, &request.data),
            (WatchType::Data, true, &request.exist),
            (WatchType::Children, false, &request.children),
            (WatchType::Persistent, false, &request.persistent),
            (WatchType::Recursive, false, &request.recursive),
        ];

        let all = lists.iter().flat_map(|(watch_type, _, paths)| paths.iter().map(|path| (path.as_ref(), *watch_type)));
        if !self.has_room_for(all) {
            // Clients ignore an error here, and would wait for events that never come. Now they try another member.
            return self.close("zookeeper.watch_bytes exceeded");
        }
        for (watch_type, _, paths) in lists {
            self.reserve_all(watch_type, paths);
        }

        let view = self.view_for_watches(lists.iter().flat_map(|(_, _, paths)| paths.iter().map(AsRef::as_ref)));
        self.settle(zxid(view.revision())).await;

        let tree = Tree(&view.state);
        let mut rested = Work::so_far();
        for (watch_type, waits_for_creation, paths) in lists {
            for path in paths {
                if Work::since(rested).cost() > COST_PER_STEP {
                    self.note_heartbeat();
                    tokio::task::yield_now().await;
                    rested = Work::so_far();
                }
                match missed(tree, path, watch_type, waits_for_creation, request.relative_zxid) {
                    // The watch is spent without a word: that the node exists is told only to clients that may read it.
                    Some(_) if !self.may_read(tree, path) => {}
                    Some(kind) => {
                        let event = Event { zxid: UNKNOWN_ZXID, kind, path: path.clone().into_owned() };
                        self.send_event(&event);
                    }
                    // A path may stand in several lists, or in one twice: one watch is enough.
                    None if self.watches().is_reserved(path, watch_type) => self.watches().set(path, watch_type),
                    None => {}
                }
            }
        }

        for (watch_type, _, paths) in lists {
            for path in paths {
                let subscriptions = self.watches().release(path, watch_type);
                self.update_subscriptions(subscriptions);
            }
        }

        self.charge_output();
        let newest = zxid(view.revision());
        self.settle(newest).await;
        // Clients send many watches in several requests, and near the limit the next one may be refused. With a newer zxid, the
        // client's next connection would not be told what the refused watches missed.
        let is_near_limit = self.is_near_watch_limit();
        self.answer(xid, if is_near_limit { request.relative_zxid.min(newest) } else { newest }, Code::Ok, &[]);
    }

    /// Whether the client may read the node. One that is gone has no access list.
    fn may_read(&self, tree: Tree<'_>, path: &str) -> bool {
        let access = tree.access(path);
        access.is_none_or(|access| auth::is_granted(&access.list, permission::READ, self.credentials.identities()))
    }

    fn reserve_all(&mut self, watch_type: WatchType, paths: &[Cow<'_, str>]) {
        for path in paths {
            let subscriptions = self.watches().reserve(path, watch_type);
            self.update_subscriptions(subscriptions);
        }
    }

    /// addWatch: a persistent watch, of the node alone or of all below it as well.
    pub(super) async fn add_watch(&mut self, xid: i32, body: &[u8]) {
        let request = PathWithNumber::read(&mut Reader::new(body)).ok();
        let wanted = request.and_then(|request| match request.number {
            0 => Some((request.path, WatchType::Persistent)),
            1 => Some((request.path, WatchType::Recursive)),
            _ => None,
        });
        let Some((path, watch_type)) = wanted else {
            return self.answer_now(xid, Code::MarshallingError, &[]).await;
        };
        if !self.has_room_for([(path.as_ref(), watch_type)]) {
            return self.answer_now(xid, Code::SystemError, &[]).await;
        }
        let subscriptions = self.watches().reserve(&path, watch_type);
        self.update_subscriptions(subscriptions);
        let view = self.shared().handle.view();
        self.settle(zxid(view.revision())).await;
        self.watches().set(&path, watch_type);
        let mut reply = Writer::new();
        reply.int(Code::Ok.number());
        self.answer_after_events(xid, zxid(view.revision()), Code::Ok, &reply.finish()).await;
    }

    /// checkWatches, removeWatches.
    pub(super) async fn change_watches(&mut self, xid: i32, opcode: OpCode, body: &[u8]) {
        let request = PathWithNumber::read(&mut Reader::new(body)).ok();
        let wanted = request.and_then(|request| Some((request.path, Selection::from_number(request.number)?)));
        let Some((path, selection)) = wanted else {
            return self.answer_now(xid, Code::MarshallingError, &[]).await;
        };
        let view = self.shared().handle.view();
        self.settle(zxid(view.revision())).await;
        let is_there = if opcode == OpCode::CheckWatches {
            self.watches().contains(&path, selection)
        } else {
            let removed = self.watches().remove(&path, selection);
            match removed {
                Some(subscriptions) => {
                    self.update_subscriptions(subscriptions);
                    true
                }
                None => false,
            }
        };
        let code = if is_there { Code::Ok } else { Code::NoWatcher };
        self.answer_after_events(xid, zxid(view.revision()), code, &[]).await;
    }

    pub(super) async fn answer_now(&mut self, xid: i32, code: Code, body: &[u8]) {
        let revision = self.shared().handle.view().revision();
        self.answer_after_events(xid, zxid(revision), code, body).await;
    }
}

/// What a watch would have told since the client saw `relative_zxid`, if it would have told anything. Persistent
/// watches tell nothing: their clients cannot rely on hearing of every single change anyway.
fn missed(
    tree: Tree<'_>,
    path: &str,
    watch_type: WatchType,
    waits_for_creation: bool,
    relative_zxid: i64,
) -> Option<EventKind> {
    let node = tree.node(path);
    match (watch_type, node) {
        (WatchType::Persistent | WatchType::Recursive, _) => None,
        (_, node) if waits_for_creation => node.map(|_| EventKind::Created),
        (_, None) => Some(EventKind::Deleted),
        (WatchType::Data, Some(node)) => (zxid(node.modified()) > relative_zxid).then_some(EventKind::DataChanged),
        (WatchType::Children, Some(node)) => {
            let changed = zxid(tree.children_modified(path, &node));
            (changed > relative_zxid).then_some(EventKind::ChildrenChanged)
        }
    }
}
