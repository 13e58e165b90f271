//! Compiles the protocol descriptions into messages, clients and services. Knows no protoc: the compiler is a crate.

use std::env;
use std::error::Error;
use std::fs;
use std::path::PathBuf;

use prost::Message;

const DESCRIPTIONS: [&str; 12] = [
    "header.proto",
    "mvcc.proto",
    "permissions.proto",
    "kv.proto",
    "watch.proto",
    "lease.proto",
    "cluster.proto",
    "maintenance.proto",
    "auth.proto",
    "lock.proto",
    "election.proto",
    "health.proto",
];

/// The number of the type `bytes` in descriptions of messages.
const TYPE_BYTES: i32 = 12;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut descriptions = protox::compile(DESCRIPTIONS, ["proto"])?;
    // The JSON gateway reads the descriptions at run time.
    let described = PathBuf::from(env::var("OUT_DIR")?).join("descriptions.bin");
    fs::write(described, descriptions.encode_to_vec())?;
    // Encoded once for however many watches, events travel in responses as the bytes that they are: on the wire a message is
    // nothing else. Only the code is generated so; whoever asks for the descriptions is told of events.
    let messages = descriptions.file.iter_mut().flat_map(|file| &mut file.message_type);
    let fields = messages.filter(|message| message.name() == "WatchResponse").flat_map(|message| &mut message.field);
    for events in fields.filter(|field| field.name() == "events") {
        events.r#type = Some(TYPE_BYTES);
        events.type_name = None;
    }
    // `bytes`: keys and values are slices of the message they arrived in, not copies.
    tonic_prost_build::configure()
        .bytes(".")
        .codec_path("crate::wire::codec::CountingCodec")
        .compile_fds(descriptions)?;
    Ok(())
}
