//! Fuzzing of decoders: messages, gRPC frames, commands and tokens.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, ServiceDescriptor};
use tonic::Streaming;
use tonic::codec::Codec;
use tonic_prost::ProstCodec;

use super::whatever_comes;
use crate::auth::accounts::Settings;
use crate::auth::{TokenKind, Tokens};
use crate::command::{Request, decode_reply};
use crate::prepare::validation;
use crate::wire::DESCRIPTIONS;
use crate::wire::etcdserverpb::*;
use crate::wire::v3electionpb::{CampaignRequest, ProclaimRequest};
use crate::wire::v3lockpb::LockRequest;

/// What reading takes however small the input is: all readers read it, one after the other.
const BYTES_ALWAYS: u64 = 256 * 1024;

/// Memory that a message may take for each of its bytes. A list of empty messages is the worst: two bytes on the wire, and
/// in memory all the fields that are not there; twice, while the list grows.
const BYTES_PER_BYTE: u64 = 512;

/// The messages that clients send.
fn inputs() -> Vec<MessageDescriptor> {
    let pool = DescriptorPool::decode(DESCRIPTIONS).unwrap();
    let services: Vec<_> = pool.services().collect();
    services.iter().flat_map(ServiceDescriptor::methods).map(|method| method.input()).collect()
}

macro_rules! read_as {
    ($bytes:expr, $($message:ty)*) => {
        $(if let Ok(message) = <$message>::decode($bytes) {
            assert_eq!(<$message>::decode(&*message.encode_to_vec()), Ok(message), "what was read can be written");
        })*
    };
}

#[test]
fn whatever_comes_as_a_message_is_read_or_refused_within_bounds() {
    let inputs = inputs();
    assert!(inputs.len() > 40, "the services have so many methods");
    for folder in ["requests", "watch"] {
        whatever_comes(folder, 4000, (BYTES_ALWAYS, BYTES_PER_BYTE), |random, bytes| {
            let _ = Request::decode(bytes);
            let _ = decode_reply::<TxnRequest>(Bytes::copy_from_slice(bytes));
            let body = bytes.get(1..).unwrap_or_default();
            let _ = DynamicMessage::decode(inputs[random.index(inputs.len())].clone(), body);
            read_as!(body, RangeRequest PutRequest DeleteRangeRequest TxnRequest CompactionRequest);
            read_as!(body, LeaseGrantRequest LeaseKeepAliveRequest LeaseTimeToLiveRequest WatchRequest AlarmRequest);
            read_as!(body, AuthUserAddRequest AuthRoleGrantPermissionRequest MemberAddRequest AuthenticateRequest);
            read_as!(body, LockRequest CampaignRequest ProclaimRequest);
            if let Ok(transaction) = TxnRequest::decode(body) {
                let _ = validation::transaction(&transaction, 128);
            }
        });
    }
}

#[test]
fn whatever_comes_in_frames_is_read_or_refused_within_bounds() {
    const LIMIT: usize = 4096;
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    whatever_comes("frames", 4000, (BYTES_ALWAYS, BYTES_PER_BYTE), |random, bytes| {
        let piece = 1 + random.index(2000);
        let pieces: Vec<Result<Bytes, std::io::Error>> =
            bytes.chunks(piece).map(|piece| Ok(Bytes::copy_from_slice(piece))).collect();
        let body = Body::from_stream(tokio_stream::iter(pieces));
        let decoder = ProstCodec::<(), TxnRequest>::default().decoder();
        let mut requests = Streaming::<TxnRequest>::new_request(decoder, body, None, Some(LIMIT));
        runtime.block_on(async {
            while let Ok(Some(request)) = requests.message().await {
                assert!(request.encoded_len() <= 2 * LIMIT, "a message beyond the limit came through");
            }
        });
    });
}

#[test]
fn whatever_comes_as_a_token_is_nobody() {
    let settings = Settings { enabled: true, secret: b"nobody can guess this".to_vec(), ..Settings::default() };
    let tokens = Tokens::new(&TokenKind::parse("simple").unwrap(), Duration::from_secs(300)).unwrap();
    whatever_comes("requests", 2000, (BYTES_ALWAYS, BYTES_PER_BYTE), |_, bytes| {
        let text = String::from_utf8_lossy(bytes);
        assert!(tokens.read(&settings, &text, 1000).is_none());
        let _ = TokenKind::parse(&text);
    });
}
