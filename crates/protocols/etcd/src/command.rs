//! Commands that a member forwards to the leader, and their replies: one byte and a protobuf message.
//!
//! The byte of a request names its kind, and its upper bit that the caller stands before the request, with his length;
//! the byte of a reply is 0 for a decision and otherwise the number of a refusal.

use std::net::SocketAddr;

use bytes::{Buf as _, BufMut, Bytes};
use node::Operation;
use prost::Message;

use crate::auth::Caller;
use crate::error::Refusal;
use crate::wire::etcdserverpb as pb;

/// The byte before a decision.
const DECIDED: u8 = 0;

/// The bit of a request's byte that says that a caller follows.
const CALLED: u8 = 0x80;

/// Authentication is to be enabled. Tokens will be sealed with a secret that the asking member drew.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EnableAuth {
    /// Bytes that nobody can guess.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) secret: Vec<u8>,
}

/// A request that goes through the log, as the leader reads it.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "each variant is the request of that name")]
pub(crate) enum Request {
    Put(pb::PutRequest),
    DeleteRange(pb::DeleteRangeRequest),
    Txn(pb::TxnRequest),
    Compact(pb::CompactionRequest),
    LeaseGrant(pb::LeaseGrantRequest),
    LeaseRevoke(pb::LeaseRevokeRequest),
    AuthEnable(EnableAuth),
    AuthDisable(pb::AuthDisableRequest),
    UserAdd(pb::AuthUserAddRequest),
    UserDelete(pb::AuthUserDeleteRequest),
    UserChangePassword(pb::AuthUserChangePasswordRequest),
    UserGrantRole(pb::AuthUserGrantRoleRequest),
    UserRevokeRole(pb::AuthUserRevokeRoleRequest),
    RoleAdd(pb::AuthRoleAddRequest),
    RoleDelete(pb::AuthRoleDeleteRequest),
    RoleGrantPermission(pb::AuthRoleGrantPermissionRequest),
    RoleRevokePermission(pb::AuthRoleRevokePermissionRequest),
    Alarm(pb::AlarmRequest),
}

/// A message that can be sent to the leader, with the message that answers it.
pub(crate) trait Command: Message {
    /// The byte before it. Never given to another kind: members of different versions talk to each other.
    const KIND: u8;
    /// The answer.
    type Response: HasHeader + Default;

    /// Its name and key for the list of slow requests.
    fn operation(&self) -> Operation;

    /// A copy as the leader will read it. It shares the keys and values.
    fn to_request(&self) -> Request;
}

/// A response that begins with a header.
pub(crate) trait HasHeader: Message {
    /// The header, to be completed by the member that answers the client.
    fn header_mut(&mut self) -> &mut Option<pb::ResponseHeader>;
}

macro_rules! commands {
    ($($kind:literal $variant:ident($request:ty) => $response:ident $(with $key:ident)?,)*) => {
        $(
            impl Command for $request {
                const KIND: u8 = $kind;
                type Response = pb::$response;

                fn operation(&self) -> Operation {
                    Operation::new(stringify!($variant))$(.on($key(self)))?
                }

                fn to_request(&self) -> Request {
                    Request::$variant(self.clone())
                }
            }
        )*

        impl Request {
            /// Reads what [`encode`] wrote.
            ///
            /// # Errors
            /// [`Refusal::Unreadable`] for anything else.
            pub(crate) fn decode(bytes: &[u8]) -> Result<(Caller, Request), Refusal> {
                let (kind, caller, body) = split(bytes).ok_or(Refusal::Unreadable)?;
                let request = match kind {
                    $($kind => <$request>::decode(body).map(Request::$variant),)*
                    _ => return Err(Refusal::Unreadable),
                };
                request.map(|request| (caller, request)).map_err(|_| Refusal::Unreadable)
            }
        }
    };
}

commands! {
    1 Put(pb::PutRequest) => PutResponse with put_key,
    2 DeleteRange(pb::DeleteRangeRequest) => DeleteRangeResponse with deleted_key,
    3 Txn(pb::TxnRequest) => TxnResponse with first_key,
    4 Compact(pb::CompactionRequest) => CompactionResponse,
    5 LeaseGrant(pb::LeaseGrantRequest) => LeaseGrantResponse,
    6 LeaseRevoke(pb::LeaseRevokeRequest) => LeaseRevokeResponse,
    7 AuthEnable(EnableAuth) => AuthEnableResponse,
    8 AuthDisable(pb::AuthDisableRequest) => AuthDisableResponse,
    9 UserAdd(pb::AuthUserAddRequest) => AuthUserAddResponse,
    10 UserDelete(pb::AuthUserDeleteRequest) => AuthUserDeleteResponse,
    11 UserChangePassword(pb::AuthUserChangePasswordRequest) => AuthUserChangePasswordResponse,
    12 UserGrantRole(pb::AuthUserGrantRoleRequest) => AuthUserGrantRoleResponse,
    13 UserRevokeRole(pb::AuthUserRevokeRoleRequest) => AuthUserRevokeRoleResponse,
    14 RoleAdd(pb::AuthRoleAddRequest) => AuthRoleAddResponse,
    15 RoleDelete(pb::AuthRoleDeleteRequest) => AuthRoleDeleteResponse,
    16 RoleGrantPermission(pb::AuthRoleGrantPermissionRequest) => AuthRoleGrantPermissionResponse,
    17 RoleRevokePermission(pb::AuthRoleRevokePermissionRequest) => AuthRoleRevokePermissionResponse,
    18 Alarm(pb::AlarmRequest) => AlarmResponse,
}

fn put_key(request: &pb::PutRequest) -> &[u8] {
    &request.key
}

fn deleted_key(request: &pb::DeleteRangeRequest) -> &[u8] {
    &request.key
}

/// The key of the first comparison, or else of the first operation.
pub(crate) fn first_key(request: &pb::TxnRequest) -> &[u8] {
    use pb::request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
    if let Some(compare) = request.compare.first() {
        return &compare.key;
    }
    match request.success.first().and_then(|operation| operation.request.as_ref()) {
        Some(RequestRange(range)) => &range.key,
        Some(RequestPut(put)) => &put.key,
        Some(RequestDeleteRange(delete)) => &delete.key,
        Some(RequestTxn(_)) | None => &[],
    }
}

macro_rules! has_header {
    ($($response:ident)*) => {
        $(
            impl HasHeader for pb::$response {
                fn header_mut(&mut self) -> &mut Option<pb::ResponseHeader> {
                    &mut self.header
                }
            }
        )*
    };
}

has_header! {
    RangeResponse PutResponse DeleteRangeResponse TxnResponse CompactionResponse
    LeaseGrantResponse LeaseRevokeResponse WatchResponse AlarmResponse
    AuthEnableResponse AuthDisableResponse
    AuthUserAddResponse AuthUserDeleteResponse AuthUserChangePasswordResponse
    AuthUserGrantRoleResponse AuthUserRevokeRoleResponse
    AuthRoleAddResponse AuthRoleDeleteResponse AuthRoleGrantPermissionResponse AuthRoleRevokePermissionResponse
}

/// The memory that the asking member has reserved for the reply. It stands among the fields of the caller, where a leader of an older
/// version skips it.
#[derive(Clone, Copy, PartialEq, Message)]
struct ReplyLimit {
    /// Bytes of keys and values; 0 is no limit.
    #[prost(uint64, tag = "15")]
    reply_bytes: u64,
}

/// The client of a command whose decision is recorded. It stands among the fields of the caller, like [`ReplyLimit`].
#[derive(Clone, PartialEq, Message)]
struct Origin {
    /// Its address and port.
    #[prost(string, tag = "14")]
    address: String,
}

/// A request on its way to the leader.
pub(crate) fn encode<S: Command>(caller: &Caller, request: &S) -> Bytes {
    if caller.is_anonymous() { framed(S::KIND, request) } else { encode_allowing(caller, request, 0) }
}

/// The length of what [`encode`] gives.
pub(crate) fn encoded_len<S: Command>(caller: &Caller, request: &S) -> usize {
    let head = if caller.is_anonymous() {
        0
    } else {
        caller.encoded_len() + prost::length_delimiter_len(caller.encoded_len())
    };
    1 + head + request.encoded_len()
}

/// A request that the leader must refuse if its reply would show more than `reply_bytes`.
pub(crate) fn encode_allowing<S: Command>(caller: &Caller, request: &S, reply_bytes: usize) -> Bytes {
    encode_extended(caller, &ReplyLimit { reply_bytes: reply_bytes as u64 }, request)
}

/// A request with the address of its client.
pub(crate) fn encode_from<S: Command>(caller: &Caller, request: &S, address: SocketAddr) -> Bytes {
    encode_extended(caller, &Origin { address: address.to_string() }, request)
}

/// A request with further fields behind those of its caller.
fn encode_extended<S: Command>(caller: &Caller, extension: &impl Message, request: &S) -> Bytes {
    let anonymous = Caller::anonymous();
    let caller = if caller.is_anonymous() { &anonymous } else { caller };
    let head = caller.encoded_len() + extension.encoded_len();
    let mut bytes = Vec::with_capacity(1 + prost::length_delimiter_len(head) + head + request.encoded_len());
    bytes.put_u8(S::KIND | CALLED);
    prost::encoding::encode_varint(head as u64, &mut bytes);
    caller.encode_raw(&mut bytes);
    extension.encode_raw(&mut bytes);
    request.encode_raw(&mut bytes);
    bytes.into()
}

/// The kind, the caller and the encoded message of a request.
pub(crate) fn split(request: &[u8]) -> Option<(u8, Caller, &[u8])> {
    let (kind, mut body) = request.split_first()?;
    let caller =
        if kind & CALLED == 0 { Caller::anonymous() } else { Caller::decode_length_delimited(&mut body).ok()? };
    Some((kind & !CALLED, caller, body))
}

fn extension<M: Message + Default>(request: &[u8]) -> Option<M> {
    let (_, head) = request.split_first().filter(|(kind, _)| *kind & CALLED != 0)?;
    M::decode_length_delimited(head).ok()
}

/// The bytes that the reply to an encoded request may show.
pub(crate) fn allowed_reply_bytes(request: &[u8]) -> usize {
    let bytes = extension::<ReplyLimit>(request).and_then(|limit| usize::try_from(limit.reply_bytes).ok());
    bytes.filter(|bytes| *bytes > 0).unwrap_or(usize::MAX)
}

/// The address of the client of an encoded request.
pub(crate) fn client_address(request: &[u8]) -> Option<SocketAddr> {
    extension::<Origin>(request)?.address.parse().ok()
}

/// A decision on its way back.
pub(crate) fn encode_reply<R: HasHeader>(decision: &Result<R, Refusal>) -> Bytes {
    match decision {
        Ok(response) => framed(DECIDED, response),
        Err(refusal) => encode_refusal(*refusal),
    }
}

/// A refusal on its way back.
pub(crate) fn encode_refusal(refusal: Refusal) -> Bytes {
    Bytes::copy_from_slice(&[refusal.number()])
}

/// Reads what [`encode_reply`] wrote in answer to a request of kind `S`.
///
/// # Errors
/// The refusal, or [`Refusal::Unreadable`] if it is neither a decision nor a known refusal.
pub(crate) fn decode_reply<S: Command>(mut reply: Bytes) -> Result<S::Response, Refusal> {
    if reply.is_empty() {
        return Err(Refusal::Unreadable);
    }
    match reply.get_u8() {
        DECIDED => S::Response::decode(reply).map_err(|_| Refusal::Unreadable),
        number => Err(Refusal::from_number(number).unwrap_or(Refusal::Unreadable)),
    }
}

fn framed<M: Message>(first: u8, message: &M) -> Bytes {
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.put_u8(first);
    message.encode_raw(&mut bytes);
    bytes.into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_request_survives_the_way() {
        let request =
            pb::PutRequest { key: Bytes::from("k"), value: Bytes::from("v"), lease: -3, ..Default::default() };
        let anonymous = Caller::anonymous();
        assert_eq!(Request::decode(&encode(&anonymous, &request)), Ok((anonymous, Request::Put(request))));
        let caller = Caller { user: "alice".to_owned(), generation: 3, revision: 0 };
        let request = pb::LeaseRevokeRequest { id: 9 };
        assert_eq!(Request::decode(&encode(&caller, &request)), Ok((caller, Request::LeaseRevoke(request))));
    }

    #[test]
    fn a_reader_that_knows_no_allowance_reads_the_same_request() {
        let request = pb::LeaseRevokeRequest { id: 9 };
        for caller in [Caller::anonymous(), Caller { user: "alice".to_owned(), generation: 3, revision: 0 }] {
            let plain = encode(&caller, &request);
            let allowing = encode_allowing(&caller, &request, 5000);
            assert_eq!(Request::decode(&allowing), Request::decode(&plain));
            assert_eq!([&plain, &allowing].map(|bytes| allowed_reply_bytes(bytes)), [usize::MAX, 5000]);
            assert_eq!(encoded_len(&caller, &request), plain.len());
        }
    }

    #[test]
    fn a_reader_that_knows_no_address_reads_the_same_request() {
        let request = pb::LeaseRevokeRequest { id: 9 };
        let address = "[::1]:5000".parse().unwrap();
        for caller in [Caller::anonymous(), Caller { user: "alice".to_owned(), generation: 3, revision: 0 }] {
            let plain = encode(&caller, &request);
            let addressed = encode_from(&caller, &request, address);
            assert_eq!(Request::decode(&addressed), Request::decode(&plain));
            assert_eq!([&plain, &addressed].map(|bytes| client_address(bytes)), [None, Some(address)]);
            assert_eq!(allowed_reply_bytes(&addressed), usize::MAX);
        }
    }

    #[test]
    fn a_decision_and_a_refusal_survive_the_way_back() {
        let response = pb::DeleteRangeResponse { deleted: 3, ..Default::default() };
        let reply = encode_reply(&Ok(response.clone()));
        assert_eq!(decode_reply::<pb::DeleteRangeRequest>(reply), Ok(response));
        let reply = encode_reply::<pb::DeleteRangeResponse>(&Err(Refusal::LeaseNotFound));
        assert_eq!(decode_reply::<pb::DeleteRangeRequest>(reply), Err(Refusal::LeaseNotFound));
    }

    #[test]
    fn nothing_and_unknown_kinds_are_unreadable() {
        assert_eq!(Request::decode(b""), Err(Refusal::Unreadable));
        assert_eq!(Request::decode(b"\xff"), Err(Refusal::Unreadable));
        assert_eq!(decode_reply::<pb::PutRequest>(Bytes::new()), Err(Refusal::Unreadable));
        assert_eq!(decode_reply::<pb::PutRequest>(Bytes::from_static(b"\xff")), Err(Refusal::Unreadable));
    }

    proptest! {
        #[test]
        fn garbage_is_read_or_refused_and_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = Request::decode(&bytes);
            let _ = decode_reply::<pb::TxnRequest>(Bytes::from(bytes));
        }
    }
}
