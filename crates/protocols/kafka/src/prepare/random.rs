//! Random numbers and IDs for decisions. They follow from the number that the leader drew for the request.

pub(crate) use plumbing::random::Random;
use uuid::Uuid;

/// An ID as Kafka draws them: version 4, and none that begins with `-` as text, which commands take for an option.
pub(super) fn uuid(random: &mut Random) -> Uuid {
    loop {
        let bytes = (u128::from(random.next()) << 64 | u128::from(random.next())).to_be_bytes();
        let id = uuid::Builder::from_random_bytes(bytes).into_uuid();
        if id.as_bytes()[0] >> 2 != 62 {
            return id;
        }
    }
}
