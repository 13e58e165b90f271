//! Bodies of the JSON gateway, whatever they are: read by the description of any message, whole or in pieces.

use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};

use super::json::{self, Splitter};
use crate::fuzz::whatever_comes;
use crate::wire::DESCRIPTIONS;

/// What reading takes however small the body is.
const BYTES_ALWAYS: u64 = 256 * 1024;

/// Memory that a body may take for each of its bytes: a value of a few characters becomes a field of a message that says
/// of itself what it is.
const BYTES_PER_BYTE: u64 = 1024;

/// The longest value in pieces.
const VALUE_BYTES: usize = 4096;

#[test]
fn whatever_comes_as_json_is_read_or_refused_within_bounds() {
    let pool = DescriptorPool::decode(DESCRIPTIONS).unwrap();
    let methods: Vec<_> = pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect();
    whatever_comes("json", 4000, (BYTES_ALWAYS, BYTES_PER_BYTE), |random, bytes| {
        let input = methods[random.index(methods.len())].input();
        if let Ok(message) = json::read(&input, bytes) {
            // The library is the reference for the text.
            let mut expected = Vec::new();
            let options = SerializeOptions::new().use_proto_field_name(true);
            let decoded = DynamicMessage::decode(input.clone(), &*message).unwrap();
            decoded.serialize_with_options(&mut serde_json::Serializer::new(&mut expected), &options).unwrap();
            assert_eq!(json::write(&input, &message, [""; 2]).unwrap(), expected);
        }
        let mut splitter = Splitter::new(VALUE_BYTES);
        for piece in bytes.chunks(1 + random.index(3000)) {
            let Ok(values) = splitter.push(piece) else { break };
            for value in values {
                let _ = json::read(&input, &value);
            }
        }
    });
}
