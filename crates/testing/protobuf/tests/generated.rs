//! The generator of etcd's messages, clients and services. Its output is committed, so a build of the server compiles no generator.

use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::OsString;
use std::path::Path;
use std::{env, fs, io};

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

const PROTO: &str = "../../protocols/etcd/proto";
const COMMITTED: &str = "../../protocols/etcd/src/wire/generated";

#[test]
fn the_generated_code_is_current() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    generate(folder.path())?;

    let committed = Path::new(COMMITTED);
    if env::var_os("CONCLAVE_WRITE_CODE").is_some() {
        fs::remove_dir_all(committed)?;
        fs::create_dir(committed)?;
        generate(committed)?;
    }
    let is_current = contents(committed)? == contents(folder.path())?;
    assert!(is_current, "{COMMITTED} is out of date: run `CONCLAVE_WRITE_CODE=1 cargo test -p conclave-protobuf`");
    Ok(())
}

fn contents(folder: &Path) -> io::Result<BTreeMap<OsString, Vec<u8>>> {
    fs::read_dir(folder)?
        .map(|entry| entry.and_then(|entry| Ok((entry.file_name(), fs::read(entry.path())?))))
        .collect()
}

fn generate(folder: &Path) -> Result<(), Box<dyn Error>> {
    let mut descriptions = protox::compile(DESCRIPTIONS, [PROTO])?;
    // The JSON gateway reads the descriptions at run time.
    fs::write(folder.join("descriptions.bin"), descriptions.encode_to_vec())?;

    // Encoded once for however many watches, events travel in responses as the bytes that they are: on the wire a message is
    // nothing else. Only the code is generated so; the descriptions still name events.
    let messages = descriptions.file.iter_mut().flat_map(|file| &mut file.message_type);
    let fields = messages.filter(|message| message.name() == "WatchResponse").flat_map(|message| &mut message.field);
    for events in fields.filter(|field| field.name() == "events") {
        events.r#type = Some(TYPE_BYTES);
        events.type_name = None;
    }

    // `bytes`: keys and values are slices of the message they arrived in, not copies.
    tonic_prost_build::configure()
        .out_dir(folder)
        .bytes(".")
        .codec_path("crate::wire::codec::CountingCodec")
        .compile_fds(descriptions)?;
    Ok(())
}
