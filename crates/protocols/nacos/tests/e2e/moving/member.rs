//! A member that can run a bridge. Knows no old server.

use std::sync::Arc;

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId};
use state::{History, LeaseId, TableId, TableSpec, Transaction};

use crate::Member;

/// Its `limits.request_bytes`. Nacos takes no form with a content above the default limit.
pub(super) const REQUEST_BYTES: usize = 256 << 10;

const TABLES: [TableSpec; 1] = [TableSpec { id: TableId::LATE[0], name: "late", history: History::Unversioned }];

/// A bridge begins only if all members have this table. In the program, another protocol brings it.
struct LateTable;

impl Protocol for LateTable {
    fn id(&self) -> ProtocolId {
        ProtocolId(15)
    }

    fn tables(&self) -> &'static [TableSpec] {
        &TABLES
    }

    fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

pub(crate) async fn start(keys: &[(&str, &str)]) -> Member {
    let limits = node::Limits { request_bytes: REQUEST_BYTES, ..test_kit::patient_limits() };
    let mut cluster = crate::member::cluster(1, keys).limits(limits);
    cluster.plans[0].set_protocol(Arc::new(LateTable));
    Member::new(cluster.start_one().await)
}
