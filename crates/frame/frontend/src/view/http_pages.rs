//! HTTP paths of the original system on the admin address. A protocol's other data go through its [`crate::ProtocolView`].

use axum::Router;

/// Pages of a protocol, by the role that they need. [`crate::FrontEnd::page_index`] must list their paths.
#[derive(Default)]
pub struct Pages {
    /// Pages for programs that call the member by any host name, such as a monitoring system.
    pub anywhere: Router,
    /// Pages without users' data, for the role `monitor`. Like the next two, they answer only under the member's host names.
    pub guarded: Router,
    /// Pages that show users' data, for the role `reader`.
    pub private: Router,
    /// Pages that change something, for the role `operator`.
    pub changing: Router,
}
