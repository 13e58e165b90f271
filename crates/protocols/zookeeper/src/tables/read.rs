//! Read requests: records made from a committed state. The front end decides whether a read leaves a watch.

use std::borrow::Cow;

use bytes::Bytes;
use state::{LeaseId, State};

use crate::auth;
use crate::error::Code;
use crate::tables::{AccessList, NODES, Node, Tree, keeper, path};
use crate::wire::{
    Access, ChildDetails, Dialect, Filter, Identity, MultiReply, Operation, ReadKind, ReadRequest, Reader, Stat,
    Writer, permission,
};

/// Children from which on a list of them is a long one.
const LONG_LIST: usize = 1000;

/// Reads one state on behalf of one client.
#[derive(Clone, Copy)]
pub(crate) struct ReadContext<'a> {
    pub(crate) state: &'a State,
    /// Who the client has proven to be.
    pub(crate) identities: &'a [Identity],
    /// The value of `/keeper/max_request_size`.
    pub(crate) keeper_request_bytes: usize,
}

/// A node's data and numbers.
pub(crate) struct Contents<'a> {
    pub(crate) data: Option<Cow<'a, [u8]>>,
    pub(crate) stat: Stat,
}

impl<'a> ReadContext<'a> {
    /// exists: the node's numbers, for those who may read it. That it is not there, everybody may know.
    pub(crate) fn exists(self, path: &str) -> Result<Bytes, Code> {
        if path.contains('\0') {
            return Err(Code::BadArguments);
        }
        let mut reply = Writer::with_capacity(Stat::BYTES);
        self.contents(path, self.tree().node(path))?.stat.write(&mut reply);
        Ok(reply.finish())
    }

    /// getData: data and numbers.
    pub(crate) fn data(self, path: &str) -> Result<Bytes, Code> {
        let Contents { data, stat } = self.contents(path, self.tree().node(path))?;
        let mut reply = Writer::with_capacity(size_of::<i32>() + data.as_deref().map_or(0, <[u8]>::len) + Stat::BYTES);
        stat.write(reply.buffer(data.as_deref()));
        Ok(reply.finish())
    }

    /// What the client may see of the `node` that was found at a path.
    pub(crate) fn contents(self, path: &str, node: Option<Node<'a>>) -> Result<Contents<'a>, Code> {
        let Some(node) = node else {
            let data = keeper::announcement(path, self.keeper_request_bytes).ok_or(Code::NoNode)?;
            return Ok(Contents { stat: stat_of(&data), data: Some(data) });
        };
        let access_version = match self.tree().access(path) {
            Some(access) if auth::is_granted(&access.list, permission::READ, self.identities) => access.version,
            Some(_) => return Err(Code::NoAuth),
            None => 0,
        };
        let data = self.tree().data(path, &node);
        Ok(Contents { stat: self.tree().stat_with(path, &node, access_version, data.as_deref()), data })
    }

    /// getChildren: names, in order.
    pub(crate) fn children(self, path: &str, bytes_max: usize) -> Result<Bytes, Code> {
        let mut reply = Writer::new();
        self.write_children(path, &mut reply, bytes_max)?;
        Ok(reply.finish())
    }

    /// getChildren2: names and numbers.
    pub(crate) fn children_with_stat(self, path: &str, bytes_max: usize) -> Result<Bytes, Code> {
        let mut reply = Writer::new();
        let node = self.write_children(path, &mut reply, bytes_max)?;
        self.tree().stat(path, &node).write(&mut reply);
        Ok(reply.finish())
    }

    /// If a request lists so many children that its answer is to leave piece by piece: how many, and what follows them.
    pub(crate) fn long_list(self, request: &ReadRequest<'_>) -> Result<Option<(usize, Bytes)>, Code> {
        let path = &request.path;
        if !matches!(request.wanted, ReadKind::Children | ReadKind::ChildrenAndStat) {
            return Ok(None);
        }
        let count = self.tree().children(path).count as usize;
        if count < LONG_LIST {
            return Ok(None);
        }
        let node = self.node(path, permission::READ)?;
        let mut trailer = Writer::new();
        if request.wanted == ReadKind::ChildrenAndStat {
            self.tree().stat(path, &node).write(&mut trailer);
        }
        Ok(Some((count, trailer.finish())))
    }

    /// What a request wants to know of a node. A list that grows beyond `bytes_max` is broken off: it is larger than
    /// that, and of no use to anybody.
    pub(crate) fn answer(self, request: &ReadRequest<'_>, bytes_max: usize) -> Result<Bytes, Code> {
        let path = &request.path;
        match request.wanted {
            ReadKind::Stat => self.exists(path),
            ReadKind::Data => self.data(path),
            ReadKind::Children => self.children(path, bytes_max),
            ReadKind::ChildrenAndStat => self.children_with_stat(path, bytes_max),
            ReadKind::Filtered(filter) => self.filtered(path, filter, None, bytes_max),
            ReadKind::FilteredWith(filter, extent) => self.filtered(path, filter, Some(extent), bytes_max),
            ReadKind::Subtree(limit) => self.subtree(path, limit as usize, bytes_max),
        }
    }

    /// filteredList, filteredListWithStatsAndData: names of the wanted children and the node's numbers, then what else
    /// is wanted of each child. More than a name is told only to those who may read all of the children, and of what
    /// kind a child is counts as more.
    fn filtered(
        self,
        path: &str,
        filter: Filter,
        extent: Option<ChildDetails>,
        bytes_max: usize,
    ) -> Result<Bytes, Code> {
        let node = self.node(path, permission::READ)?;

        let wanted = extent.unwrap_or(ChildDetails { stat: false, data: false });
        let tells_more = filter != Filter::All || wanted.stat || wanted.data;
        let [mut names, mut stats, mut data] = std::array::from_fn(|_| VectorWriter::new());
        for child in self.tree().child_paths(path) {
            if names.bytes() + stats.bytes() + data.bytes() > bytes_max {
                break;
            }

            let child_node = if tells_more {
                self.node(&child, permission::READ)?
            } else {
                self.tree().node(&child).ok_or(Code::NoNode)?
            };
            let is_ephemeral = child_node.owner() != LeaseId::NONE;
            if filter != Filter::All && is_ephemeral != (filter == Filter::Ephemeral) {
                continue;
            }

            let (_, name) = path::split(&child).expect("a child has a parent");
            names.next().string(name);
            if wanted.stat {
                self.tree().stat(&child, &child_node).write(stats.next());
            }
            if wanted.data {
                data.next().buffer(Some(self.tree().data(&child, &child_node).as_deref().unwrap_or_default()));
            }
        }

        let mut reply = Writer::new();
        names.write(&mut reply);
        self.tree().stat(path, &node).write(&mut reply);
        if extent.is_some() {
            stats.write(&mut reply);
            data.write(&mut reply);
        }
        Ok(reply.finish())
    }

    /// listRecursive: the paths of all nodes below a node, those nearer to it first, and at most so many of them. What
    /// may not be read is left out, with all below it.
    fn subtree(self, path: &str, limit: usize, bytes_max: usize) -> Result<Bytes, Code> {
        self.node(path, permission::READ)?;
        let mut found = VectorWriter::new();
        // Where the next parent stands among the paths that were found.
        let mut at = 0;
        let mut parent = path.to_owned();
        'below: loop {
            for child in self.tree().child_paths(&parent) {
                if self.node(&child, permission::READ).is_err() {
                    continue;
                }
                if found.count >= limit || found.bytes() > bytes_max {
                    break 'below;
                }
                found.next().string(&child);
            }
            let Ok(next) = Reader::new(&found.elements.as_slice()[at..]).string() else { break };
            at += size_of::<i32>() + next.len();
            parent = next.into_owned();
        }
        Ok(found.finish())
    }

    /// getACL: the access list and the numbers. Who may not change the list does not see hashes of passwords.
    pub(crate) fn access(self, path: &str) -> Result<Bytes, Code> {
        let node = self.node(path, permission::READ | permission::ADMIN)?;
        let AccessList { list, .. } = self.tree().access(path).unwrap_or_else(AccessList::open);
        let may_change = auth::is_granted(&list, permission::ADMIN, self.identities);
        let shown = if may_change { list } else { auth::masked(&list) };
        let mut reply = Writer::new();
        Access::write_list(&shown, &mut reply);
        self.tree().stat(path, &node).write(&mut reply);
        Ok(reply.finish())
    }

    /// getEphemerals: the session's own ephemeral nodes below a prefix. A list that grows beyond `bytes_max` is broken off.
    pub(crate) fn ephemerals(self, session: LeaseId, prefix: &str, bytes_max: usize) -> Bytes {
        let prefix = if prefix.trim() == path::ROOT { "" } else { prefix.trim() };
        let mut paths = VectorWriter::new();
        let mut rows = self.state.lease_rows(session);
        while let Some((table, key)) = rows.next()
            && paths.bytes() <= bytes_max
        {
            assert_eq!(table, NODES, "only nodes are attached to sessions");
            let path = path::from_node_key(key);
            if path.starts_with(prefix) {
                paths.next().string(&path);
            }
        }
        paths.finish()
    }

    /// getAllChildrenNumber: how many nodes lie below a node, at any depth.
    pub(crate) fn descendants(self, path: &str) -> Result<Bytes, Code> {
        self.node(path, permission::READ)?;
        let mut prefixes = vec![path::deep_prefix(path::canonical(path))];
        prefixes.push(path::children_prefix(path::canonical(path)));
        let counted: usize = prefixes.iter().map(|prefix| self.count_prefix(prefix)).sum();
        // The root's own key begins as the keys of its grandchildren do.
        let own = usize::from(path::canonical(path) == path::ROOT);
        let mut reply = Writer::new();
        reply.int(i32::try_from(counted - own).unwrap_or(i32::MAX));
        Ok(reply.finish())
    }

    /// multiRead: each result by itself; a failure is one of the results. Gives the record, and for each read its code.
    /// One that grows beyond `bytes_max` is broken off.
    ///
    /// # Errors
    /// A request that is none of this dialect is refused; one that holds no read at all with an empty list of results.
    pub(crate) fn multi(
        self,
        operations: &[Operation<'_>],
        dialect: Dialect,
        bytes_max: usize,
    ) -> Result<(Bytes, Vec<Code>), (Code, Bytes)> {
        if operations.iter().any(|operation| !operation.is_read()) {
            return Err((Code::MarshallingError, MultiReply::new().finish()));
        }
        if operations.iter().any(|operation| !operation.is_read_of(dialect)) {
            return Err((Code::MarshallingError, Bytes::new()));
        }

        let mut reply = MultiReply::new();
        let mut codes = Vec::with_capacity(operations.len());
        for operation in operations {
            let Operation::Read(request) = operation else { continue };
            match self.answer(request, bytes_max.saturating_sub(reply.bytes())) {
                Ok(record) => {
                    reply.result(request.opcode()).raw(&record);
                    codes.push(Code::Ok);
                }
                Err(code) => {
                    match dialect {
                        Dialect::ZooKeeper => reply.failure(code),
                        Dialect::Keeper => reply.failed_read(request.opcode(), code),
                    }
                    codes.push(code);
                }
            }
            if reply.bytes() > bytes_max {
                break;
            }
        }
        Ok((reply.finish(), codes))
    }

    fn write_children(self, path: &str, reply: &mut Writer, bytes_max: usize) -> Result<Node<'a>, Code> {
        let node = self.node(path, permission::READ)?;
        let count = self.tree().children(path).count as usize;
        reply.length(count);
        let mut rows = self.state.prefix(NODES, &path::children_prefix(path::canonical(path)));
        let mut written = 0;
        while let Some((key, _)) = rows.next() {
            reply.buffer(Some(path::name_in_key(key)));
            written += 1;
            if reply.bytes() > bytes_max {
                return Ok(node);
            }
        }
        assert_eq!(written, count, "a node's counter and its children agree");
        Ok(node)
    }

    /// The node, if it is there and the client has one of the permissions for it.
    fn node(self, path: &str, permissions: i32) -> Result<Node<'a>, Code> {
        let node = self.tree().node(path).ok_or(Code::NoNode)?;
        match self.tree().access(path) {
            Some(access) if !auth::is_granted(&access.list, permissions, self.identities) => Err(Code::NoAuth),
            _ => Ok(node),
        }
    }

    fn tree(self) -> Tree<'a> {
        Tree(self.state)
    }

    fn count_prefix(self, prefix: &[u8]) -> usize {
        // Keys that begin with the prefix lie below the prefix with its last byte counted up; it never is 0xff.
        let mut end = prefix.to_vec();
        *end.last_mut().expect("a prefix of nodes ends with a separator") += 1;
        let from = std::ops::Bound::Included(prefix);
        let to = std::ops::Bound::Excluded(&end[..]);
        self.state.count(NODES, from, to)
    }
}

/// The numbers of a node that is no row: there since the beginning, and never changed.
fn stat_of(data: &[u8]) -> Stat {
    Stat { data_length: i32::try_from(data.len()).unwrap_or(i32::MAX), ..Stat::default() }
}

/// A vector whose length is known when its last element is written.
struct VectorWriter {
    count: usize,
    elements: Writer,
}

impl VectorWriter {
    fn new() -> VectorWriter {
        VectorWriter { count: 0, elements: Writer::new() }
    }

    /// Where the next element is written to.
    fn next(&mut self) -> &mut Writer {
        self.count += 1;
        &mut self.elements
    }

    fn bytes(&self) -> usize {
        self.elements.bytes()
    }

    fn finish(self) -> Bytes {
        let mut reply = Writer::new();
        self.write(&mut reply);
        reply.finish()
    }

    fn write(self, reply: &mut Writer) {
        reply.length(self.count).raw(&self.elements.finish());
    }
}
