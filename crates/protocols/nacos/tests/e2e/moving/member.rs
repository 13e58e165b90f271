//! A member that can run a bridge.

use crate::Member;

/// Its `limits.request_bytes`. Nacos takes no form with a content above the default limit.
pub(super) const REQUEST_BYTES: usize = 256 << 10;

pub(crate) async fn start(keys: &[(&str, &str)]) -> Member {
    let limits = node::Limits { request_bytes: REQUEST_BYTES, ..test_kit::patient_limits() };
    Member::new(crate::member::cluster(1, keys).limits(limits).start_one().await)
}
