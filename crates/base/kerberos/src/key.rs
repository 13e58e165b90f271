//! Keys of the supported encryption types. The library does all cryptography.

use std::fmt;

use picky_asn1::wrapper::OctetStringAsn1;
use picky_krb::crypto::CipherSuite;
use picky_krb::data_types::{EncryptedData, EncryptionKey};

use crate::Cause;
use crate::encoding::{integer, number};

/// Invariant: the bytes have the length that the type needs.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) encryption_type: i32,
    suite: CipherSuite,
    bytes: Vec<u8>,
}

/// AES with SHA-1. The library lacks AES with SHA-2 and Camellia. RC4 and the DES types are deprecated (RFC 8429).
pub(crate) fn suite(encryption_type: i32) -> Result<CipherSuite, Cause> {
    match encryption_type {
        17 => Ok(CipherSuite::Aes128CtsHmacSha196),
        18 => Ok(CipherSuite::Aes256CtsHmacSha196),
        other => Err(Cause::Unsupported(other)),
    }
}

impl Key {
    pub(crate) fn new(encryption_type: i32, bytes: &[u8]) -> Result<Key, Cause> {
        let suite = suite(encryption_type)?;
        if bytes.len() != suite.cipher().key_size() {
            return Err(Cause::Invalid("key"));
        }
        Ok(Key { encryption_type, suite, bytes: bytes.to_vec() })
    }

    pub(crate) fn decode(key: &EncryptionKey) -> Result<Key, Cause> {
        Key::new(number(&key.key_type).ok_or(Cause::Invalid("key"))?, &key.key_value)
    }

    pub(crate) fn encode(&self) -> EncryptionKey {
        let key_value = OctetStringAsn1(self.bytes.clone()).into();
        EncryptionKey { key_type: integer(self.encryption_type).into(), key_value }
    }

    /// A new key of the same type. Any random bytes are an AES key.
    pub(crate) fn fresh(&self, random: &[u8]) -> Key {
        Key { bytes: random[..self.bytes.len()].to_vec(), ..self.clone() }
    }

    /// `None` if another key or usage made the ciphertext, or if it was changed.
    pub(crate) fn decrypt(&self, usage: i32, ciphertext: &[u8]) -> Option<Vec<u8>> {
        self.suite.cipher().decrypt(&self.bytes, usage, ciphertext).ok()
    }

    pub(crate) fn encrypt(&self, usage: i32, plain: &[u8]) -> EncryptedData {
        let cipher =
            self.suite.cipher().encrypt(&self.bytes, usage, plain).expect("the operating system has random numbers");
        EncryptedData {
            etype: integer(self.encryption_type).into(),
            kvno: None.into(),
            cipher: OctetStringAsn1(cipher).into(),
        }
    }

    pub(crate) fn checksum(&self, usage: i32, message: &[u8]) -> Vec<u8> {
        let hasher = self.suite.cipher().checksum_type().hasher();
        hasher.checksum(&self.bytes, usage, message).expect("the key has the length of its type")
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Key").field("encryption_type", &self.encryption_type).finish_non_exhaustive()
    }
}
