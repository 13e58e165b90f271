//! The steps behind the ticket: both sides agree on "no security layer" in signed tokens (RFC 4752, 3.2).
//!
//! The tokens are laid out here (RFC 4121, 4.2.6.2), because the library signs none.

use picky_krb::constants::key_usages::{ACCEPTOR_SEAL, INITIATOR_SEAL};
use subtle::ConstantTimeEq as _;

use crate::Cause;
use crate::key::Key;

const HEADER_BYTES: usize = 16;
/// The client's choice ends with a name, which is ignored: only the ticket says who the client is.
const CHOICE_BYTES_MAX: usize = 4096;

pub(crate) const SENT_BY_ACCEPTOR: u8 = 1;
pub(crate) const ACCEPTOR_SUBKEY: u8 = 4;
pub(crate) const NO_SECURITY_LAYER: u8 = 1;

/// A login whose ticket is accepted.
#[derive(Debug)]
pub struct Handshake {
    key: Key,
    /// [`ACCEPTOR_SUBKEY`] or 0.
    flags: u8,
    /// Each side signs one token, with this number.
    sequence: u32,
    is_offered: bool,
}

/// The result of a step.
#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    /// The client must answer this token.
    Challenge(Vec<u8>),
    /// The client is logged in. There is no further token.
    Done,
}

impl Handshake {
    /// A handshake without mutual authentication, and its offer.
    pub(crate) fn one_way(key: Key, sequence: u32) -> (Handshake, Vec<u8>) {
        let mut handshake = Handshake { key, flags: 0, sequence, is_offered: false };
        let offer = handshake.offer();
        (handshake, offer)
    }

    /// A handshake that waits until the client has checked the server's proof.
    pub(crate) fn mutual(own_key: Key, sequence: u32) -> Handshake {
        Handshake { key: own_key, flags: ACCEPTOR_SUBKEY, sequence, is_offered: false }
    }

    /// Takes the client's next token.
    ///
    /// # Errors
    /// The token does not belong to this login, or asks for a security layer.
    pub fn step(&mut self, token: &[u8]) -> Result<Progress, Cause> {
        if !self.is_offered {
            return if token.is_empty() {
                Ok(Progress::Challenge(self.offer()))
            } else {
                Err(Cause::Invalid("answer to the AP-REP"))
            };
        }
        let choice = (token.len() <= CHOICE_BYTES_MAX).then(|| unwrap(&self.key, self.flags, self.sequence, token));
        match choice.flatten().as_deref() {
            Some([NO_SECURITY_LAYER, _, _, _, ..]) => Ok(Progress::Done),
            Some(_) => Err(Cause::Invalid("quality of protection: only auth is supported")),
            None => Err(Cause::Invalid("wrap token")),
        }
    }

    fn offer(&mut self) -> Vec<u8> {
        self.is_offered = true;
        wrap(&self.key, self.flags | SENT_BY_ACCEPTOR, self.sequence, &[NO_SECURITY_LAYER, 0, 0, 0])
    }
}

/// A signed token. The flags say which side sends it.
pub(crate) fn wrap(key: &Key, flags: u8, sequence: u32, message: &[u8]) -> Vec<u8> {
    let usage = if flags & SENT_BY_ACCEPTOR == 0 { INITIATOR_SEAL } else { ACCEPTOR_SEAL };
    let mut header = [&[5, 4, flags, 0xff, 0, 0, 0, 0], &u64::from(sequence).to_be_bytes()[..]].concat();
    let checksum = key.checksum(usage, &[message, &header].concat());
    header[5] = u8::try_from(checksum.len()).expect("a checksum has 12 bytes");
    [&header, message, &checksum].concat()
}

/// The message of a token, if [`wrap`] makes the same token of it. A sender may rotate the bytes behind the header.
pub(crate) fn unwrap(key: &Key, flags: u8, sequence: u32, token: &[u8]) -> Option<Vec<u8>> {
    let mut token = token.to_vec();
    let (header, body) = token.split_first_chunk_mut::<HEADER_BYTES>()?;
    let rotation = usize::from(u16::from_be_bytes([header[6], header[7]])).checked_rem(body.len())?;
    body.rotate_left(rotation);
    header[6..8].fill(0);
    let message = body[..body.len().checked_sub(header[5].into())?].to_vec();
    bool::from(wrap(key, flags, sequence, &message).ct_eq(&token)).then_some(message)
}
