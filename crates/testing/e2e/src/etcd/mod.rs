//! A real etcd, the messages of its API, and the cases of `cargo xtask oracle etcd`.
//!
//! | module | what it does |
//! |---|---|
//! | [`case`] | requests in a form that means the same on both sides, drawn from a seed |
//! | [`crash_filter`] | leaves out what the real server does not survive |
//! | [`server`] | the real server |

pub mod case;
pub mod crash_filter;
pub mod server;

/// The public API, generated from its descriptions.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic, reason = "generated code")]
pub mod wire {
    /// Keys and events.
    pub mod mvccpb {
        tonic::include_proto!("mvccpb");
    }
    /// Users and roles.
    pub mod authpb {
        tonic::include_proto!("authpb");
    }
    /// The services.
    pub mod etcdserverpb {
        tonic::include_proto!("etcdserverpb");
    }
}
