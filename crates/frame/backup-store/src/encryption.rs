//! Encryption of objects in the format of age, as streams. It must not know where objects lie.
//!
//! The header gets one more line, `-> conclave-object NAME`. The header's MAC covers it, so an object under another name is refused.
//! The program `age` skips the line. An object without it is accepted, so that users can encrypt a backup for a new key by hand.

use std::cell::RefCell;
use std::collections::HashSet;
use std::io::{self, Cursor, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use age::stream::StreamReader;
use age::{DecryptError, Decryptor, EncryptError, Encryptor, Identity, Recipient};
use age_core::format::{FileKey, Stanza};
use backup::ObjectStore;
use bytes::Bytes;

use crate::{InvalidOption, read_text};

const KEY: &str = "backup.recipients";
const MAGIC: &[u8] = b"age-encryption.org/";
const NAME_TAG: &str = "conclave-object";
/// The last line of a header begins with this.
const HEADER_END: &[u8] = b"\n--- ";
const HEADER_BYTES_MAX: u64 = 64 << 10;
/// A post-quantum key takes 1.6 KiB of the header.
const RECIPIENTS_MAX: usize = 32;
const DAMAGED: &str = "cannot decrypt it: it is damaged or truncated";

type PublicKey = Box<dyn Recipient + Send + Sync>;
type SecretKey = Box<dyn Identity + Send + Sync>;

/// Public keys. The secret key of each one decrypts every object.
#[derive(Clone)]
pub struct Recipients(Arc<[PublicKey]>);

impl Recipients {
    /// Parses 1 to 32 keys, as `age-keygen` prints them.
    ///
    /// # Errors
    /// One is no public key, or they cannot be used together.
    pub fn parse(texts: &[String]) -> Result<Recipients, InvalidOption> {
        if !(1..=RECIPIENTS_MAX).contains(&texts.len()) {
            return Err(InvalidOption::new(KEY, format!("it has {} keys; use 1 to {RECIPIENTS_MAX}", texts.len())));
        }
        let parse = |(at, text): (usize, &String)| {
            let is_secret = text.to_ascii_uppercase().contains("AGE-SECRET-KEY");
            let mistake = if is_secret { "is a secret key" } else { "is no public key of age" };
            let problem = format!("item {} {mistake}. Use the key `age1...` that `age-keygen -y FILE` prints", at + 1);
            public_key(text.trim()).ok_or_else(|| InvalidOption::new(KEY, problem))
        };
        let recipients = Recipients(texts.iter().enumerate().map(parse).collect::<Result<_, _>>()?);
        match recipients.encryptor("trial") {
            Ok(_) => Ok(recipients),
            Err(_) => Err(InvalidOption::new(KEY, "age cannot mix post-quantum keys (age1pq1...) with others")),
        }
    }

    /// A store that encrypts each object on its way into `store`. It cannot open objects.
    #[must_use]
    pub fn wrap(&self, store: Box<dyn ObjectStore>) -> Box<dyn ObjectStore> {
        Box::new(Encrypted { store, keys: Keys::Public(self.clone()) })
    }

    fn encryptor(&self, name: &str) -> Result<Encryptor, EncryptError> {
        let (first, others) = self.0.split_first().expect("there is at least one key");
        let first = Naming { key: &**first, name };
        let others = others.iter().map(|key| &**key as &dyn Recipient);
        Encryptor::with_recipients(std::iter::once(&first as &dyn Recipient).chain(others))
    }

    fn put(
        &self,
        store: &mut dyn ObjectStore,
        name: &str,
        pieces: &mut dyn Iterator<Item = io::Result<Bytes>>,
    ) -> io::Result<u64> {
        let encryptor = self.encryptor(name).map_err(|_| io::Error::other("the name does not fit a header of age"))?;
        let output = RefCell::new(Vec::new());
        let mut writer = Some(encryptor.wrap_output(Output(&output))?);
        let mut encrypted = std::iter::from_fn(|| {
            while output.borrow().is_empty() {
                let mut open = writer.take()?;
                let written = match pieces.next() {
                    Some(Ok(piece)) => open.write_all(&piece).map(|()| Some(open)),
                    Some(Err(error)) => return Some(Err(error)),
                    None => open.finish().map(|_| None),
                };
                writer = written.expect("memory takes every write");
            }
            Some(Ok(Bytes::from(output.take())))
        });
        store.put(name, &mut encrypted)
    }
}

#[expect(deprecated, reason = "age-keygen makes X25519 keys by default, and no others before age 1.3")]
fn public_key(text: &str) -> Option<PublicKey> {
    let classic = text.parse::<age::x25519::Recipient>().ok().map(|key| Box::new(key) as PublicKey);
    classic.or_else(|| text.parse::<age::pq::Recipient>().ok().map(|key| Box::new(key) as PublicKey))
}

/// A public key that also adds the line with the name.
struct Naming<'a> {
    key: &'a dyn Recipient,
    name: &'a str,
}

impl Recipient for Naming<'_> {
    fn wrap_file_key(&self, file_key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let (mut stanzas, labels) = self.key.wrap_file_key(file_key)?;
        stanzas.push(Stanza { tag: NAME_TAG.to_owned(), args: vec![self.name.to_owned()], body: Vec::new() });
        Ok((stanzas, labels))
    }
}

/// The encrypted bytes that the store has not taken yet.
struct Output<'a>(&'a RefCell<Vec<u8>>);

impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Secret keys. One of them must fit each object.
#[derive(Clone)]
pub struct Identities(Arc<[SecretKey]>);

impl Identities {
    /// Reads a file as `age-keygen` writes it: one key on each line, and comments.
    ///
    /// # Errors
    /// The file cannot be read, has no key, or has a line that is no secret key.
    pub fn read(path: &Path) -> io::Result<Identities> {
        let refusal = |mistake: &str| {
            let advice = "Use the file that `age-keygen` wrote, with a line AGE-SECRET-KEY-...";
            io::Error::new(ErrorKind::InvalidInput, format!("identity file {}: {mistake}. {advice}", path.display()))
        };
        let mut keys = Vec::new();
        for (at, line) in read_text(path)?.lines().map(str::trim).enumerate() {
            if !line.is_empty() && !line.starts_with('#') {
                let mistake = if line.starts_with("age1") { "is a public key" } else { "is no secret key" };
                keys.push(secret_key(line).ok_or_else(|| refusal(&format!("line {} {mistake}", at + 1)))?);
            }
        }
        if keys.is_empty() {
            return Err(refusal("it has no key"));
        }
        Ok(Identities(keys.into()))
    }

    /// A store that decrypts the objects of `store`, and refuses plain ones. It cannot put objects.
    #[must_use]
    pub fn wrap(&self, store: Box<dyn ObjectStore>) -> Box<dyn ObjectStore> {
        Box::new(Encrypted { store, keys: Keys::Secret(self.clone()) })
    }

    /// The plain bytes of one file of any name. A read fails before it gives a changed byte, and at a truncated end.
    ///
    /// # Errors
    /// The file is not encrypted, no key fits, or its header is damaged.
    pub fn decrypt<R: Read>(&self, source: R) -> io::Result<impl Read + use<R>> {
        self.open(source, None)
    }

    fn open<R: Read>(&self, mut source: R, name: Option<&str>) -> io::Result<impl Read + use<R>> {
        let invalid = |problem: &str| io::Error::new(ErrorKind::InvalidData, problem);
        // age would read a header of any length.
        let mut head = Vec::new();
        source.by_ref().take(HEADER_BYTES_MAX).read_to_end(&mut head)?;
        if !head.starts_with(MAGIC) {
            return Err(invalid("it is not encrypted, or its beginning is damaged. --identity refuses plain data"));
        }
        if !head.windows(HEADER_END.len()).any(|window| window == HEADER_END) {
            return Err(invalid(DAMAGED));
        }

        let opening = Opening { keys: &self.0, name: RefCell::new(None) };
        let opened = Decryptor::new(Cursor::new(head).chain(source))
            .and_then(|decryptor| decryptor.decrypt(std::iter::once(&opening as &dyn Identity)));
        let reader = opened.map_err(|error| match error {
            DecryptError::NoMatchingKeys => invalid("cannot decrypt it: no key in the identity file fits"),
            DecryptError::Io(error) => explained(error),
            _ => invalid(DAMAGED),
        })?;

        match (name, opening.name.take()) {
            (Some(wanted), Some(found)) if wanted != found => {
                Err(invalid(&format!("it was written as {found}, and has been renamed or swapped")))
            }
            _ => Ok(Decrypting(reader)),
        }
    }
}

fn secret_key(text: &str) -> Option<SecretKey> {
    let classic = text.parse::<age::x25519::Identity>().ok().map(|key| Box::new(key) as SecretKey);
    classic.or_else(|| text.parse::<age::pq::Identity>().ok().map(|key| Box::new(key) as SecretKey))
}

/// Tries all keys on a header, and notes the name in it. The name counts only after the header's MAC is checked.
struct Opening<'a> {
    keys: &'a [SecretKey],
    name: RefCell<Option<String>>,
}

impl Identity for Opening<'_> {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        self.keys.iter().find_map(|key| key.unwrap_stanza(stanza))
    }

    fn unwrap_stanzas(&self, stanzas: &[Stanza]) -> Option<Result<FileKey, DecryptError>> {
        self.name.replace(stanzas.iter().find(|stanza| stanza.tag == NAME_TAG).map(|stanza| stanza.args.join(" ")));
        self.keys.iter().find_map(|key| key.unwrap_stanzas(stanzas))
    }
}

struct Decrypting<R>(StreamReader<R>);

impl<R: Read> Read for Decrypting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(explained)
    }
}

/// Words for the errors of age. Those of the source stay as they are.
fn explained(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::InvalidData, DAMAGED),
        _ => error,
    }
}

enum Keys {
    Public(Recipients),
    Secret(Identities),
}

struct Encrypted {
    store: Box<dyn ObjectStore>,
    keys: Keys,
}

impl ObjectStore for Encrypted {
    fn list(&mut self) -> io::Result<Vec<String>> {
        self.store.list()
    }

    fn visit(&mut self, show: &mut dyn FnMut(&str)) -> io::Result<()> {
        self.store.visit(show)
    }

    fn folders(&mut self) -> io::Result<Vec<String>> {
        self.store.folders()
    }

    fn listed_bytes(&self) -> u64 {
        self.store.listed_bytes()
    }

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
        match &self.keys {
            Keys::Public(recipients) => recipients.put(&mut *self.store, name, pieces),
            Keys::Secret(_) => Err(io::Error::new(ErrorKind::Unsupported, "cannot encrypt it without a public key")),
        }
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        match &self.keys {
            Keys::Public(_) => Err(io::Error::new(ErrorKind::Unsupported, "cannot decrypt it without a secret key")),
            Keys::Secret(identities) => Ok(Box::new(identities.open(self.store.open(name)?, Some(name))?)),
        }
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.store.remove(name)
    }
}
