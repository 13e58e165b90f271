//! Names and paths of requests, for the list of slow requests. Reads no data and no credentials.

use node::Operation;

use crate::wire::{OpCode, Reader};

/// The bytes before each operation of a transaction: its number, a flag, and an error.
const OPERATION_HEADER_BYTES: usize = 9;

/// A request with this body. A transaction has the path of its first operation.
pub(super) fn of(opcode: OpCode, body: &[u8]) -> Operation {
    let record = match opcode {
        OpCode::Multi | OpCode::MultiRead => body.get(OPERATION_HEADER_BYTES..).unwrap_or_default(),
        OpCode::Auth | OpCode::Sasl | OpCode::Reconfig | OpCode::SetWatches | OpCode::SetWatches2 => &[],
        _ => body,
    };
    let path = Reader::new(record).buffer().ok().flatten();
    Operation::numbered(opcode.number(), name).on(path.unwrap_or_default())
}

fn name(number: i32) -> String {
    OpCode::from_number(number).map_or_else(|| number.to_string(), |opcode| format!("{opcode:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Writer;

    #[test]
    fn an_operation_has_its_path_and_nothing_else() {
        let mut body = Writer::new();
        body.string("/a").string("secret");
        let body = body.finish();
        let shown = |opcode, body: &[u8]| (of(opcode, body).name(), of(opcode, body).subject());
        assert_eq!(shown(OpCode::SetData, &body), ("SetData".to_owned(), b"/a".to_vec()));
        assert_eq!(shown(OpCode::Multi, &[&[0; OPERATION_HEADER_BYTES][..], &body].concat()).1, b"/a");
        assert_eq!(shown(OpCode::Sasl, &body).1, b"");
        assert_eq!(shown(OpCode::Multi, &[1]).1, b"");
    }
}
