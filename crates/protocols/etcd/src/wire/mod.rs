//! The messages and services of etcd's public API, generated from `proto/`.
//!
//! Names and numbers follow the public API, hence the lints switched off for what is generated.
//! After a change of `proto/`, run `CONCLAVE_WRITE_CODE=1 cargo test -p conclave-protobuf`.

pub(crate) mod codec;
pub(crate) mod identity;

/// Package `mvccpb`: keys with their versions, and events.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated code")]
pub mod mvccpb {
    include!("generated/mvccpb.rs");
}

/// Package `authpb`: users, roles and permissions.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated code")]
pub mod authpb {
    include!("generated/authpb.rs");
}

/// Package `etcdserverpb`: KV, Watch, Lease, Cluster, Maintenance and Auth. The events of a watch response are encoded
/// [`mvccpb::Event`]s.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated code")]
pub mod etcdserverpb {
    include!("generated/etcdserverpb.rs");
}

/// Package `v3lockpb`: the Lock service.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated code")]
pub mod v3lockpb {
    include!("generated/v3lockpb.rs");
}

/// Package `v3electionpb`: the Election service.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated code")]
pub mod v3electionpb {
    include!("generated/v3electionpb.rs");
}

/// Package `grpc.health.v1`: gRPC's own health service.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated code")]
pub mod health {
    include!("generated/grpc.health.v1.rs");
}

/// The descriptions of all messages and services above, as an encoded `FileDescriptorSet`.
pub const DESCRIPTIONS: &[u8] = include_bytes!("generated/descriptions.bin");
