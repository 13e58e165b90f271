//! SCRAM (KIP-84, RFC 5802 and RFC 7677): client and server prove to each other that they know a user's password, and neither sends it.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2};

use super::is_equal;
use crate::records::UserScramCredentialRecord;

/// The rounds by which credentials are made of passwords: the fewest that Kafka's clients accept.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("it is not 0");

/// The hash function of a mechanism, by its number in records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hash {
    Sha256 = 1,
    Sha512 = 2,
}

impl Hash {
    pub(super) fn algorithms(self) -> (&'static digest::Algorithm, hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Hash::Sha256 => (&digest::SHA256, hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Hash::Sha512 => (&digest::SHA512, hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }

    pub(super) fn sign(self, key: &[u8], message: &[u8]) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(self.algorithms().1, key), message)
    }

    /// What a server keeps of a password.
    pub(super) fn credential(self, name: &str, password: &str, salt: &[u8]) -> UserScramCredentialRecord {
        self.derive(name, password, salt, ITERATIONS)
    }

    /// Whether a credential of this mechanism was made of the password. It takes milliseconds.
    pub(crate) fn verify(self, credential: &UserScramCredentialRecord, password: &str) -> bool {
        u32::try_from(credential.iterations).ok().and_then(NonZeroU32::new).is_some_and(|iterations| {
            let derived = self.derive(&credential.name, password, &credential.salt, iterations);
            is_equal(&derived.stored_key, &credential.stored_key)
        })
    }

    /// The salted password, from which all keys follow.
    pub(super) fn salted(self, password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let (digest, _, derivation) = self.algorithms();
        let mut salted = vec![0; digest.output_len()];
        pbkdf2::derive(derivation, iterations, salt, password.as_bytes(), &mut salted);
        salted
    }

    fn derive(self, name: &str, password: &str, salt: &[u8], iterations: NonZeroU32) -> UserScramCredentialRecord {
        let digest = self.algorithms().0;
        let salted = self.salted(password, salt, iterations);
        let client_key = self.sign(&salted, b"Client Key");
        UserScramCredentialRecord {
            name: name.to_owned(),
            mechanism: self as i8,
            salt: salt.to_vec(),
            stored_key: digest::digest(digest, client_key.as_ref()).as_ref().to_vec(),
            server_key: self.sign(&salted, b"Server Key").as_ref().to_vec(),
            iterations: iterations.get().cast_signed(),
        }
    }
}

/// What a client must answer.
pub(crate) struct Challenge {
    hash: Hash,
    /// At least one, all with the same salt.
    credentials: Vec<UserScramCredentialRecord>,
    /// How the client's first message begins. Its answer repeats that.
    header: String,
    /// The client's text, and ours behind it.
    nonce: String,
    /// Both messages so far, as the proofs are about them.
    messages: String,
}

/// The challenge for a client's first message, and its text. `find` tells what is known of a user.
///
/// # Errors
/// Why the client is refused.
pub(super) fn challenge(
    hash: Hash,
    token: &[u8],
    nonce: &str,
    find: impl FnOnce(&str) -> Vec<UserScramCredentialRecord>,
) -> Result<(Challenge, String), String> {
    let ClientFirstMessage { header, message, user, nonce: of_client } =
        ClientFirstMessage::read(token).ok_or("the first message is invalid")?;
    let credentials = find(&user);
    let credential = credentials.first().ok_or_else(|| format!("unknown user: {user:?}"))?;
    let nonce = format!("{of_client}{nonce}");
    let text = format!("r={nonce},s={},i={}", STANDARD.encode(&credential.salt), credential.iterations);
    let messages = format!("{message},{text}");
    Ok((Challenge { hash, credentials, header: header.to_owned(), nonce, messages }, text))
}

impl Challenge {
    pub(super) fn user(&self) -> String {
        self.credentials[0].name.clone()
    }

    /// Checks the client's answer. Returns the server's own proof.
    ///
    /// # Errors
    /// Why the client is refused.
    pub(super) fn verify(&self, token: &[u8]) -> Result<String, String> {
        let invalid = "the answer to the challenge is invalid";
        let (answer, proof) = str::from_utf8(token).ok().and_then(|text| text.rsplit_once(",p=")).ok_or(invalid)?;
        let expected = format!("c={},r={}", STANDARD.encode(&self.header), self.nonce);
        // Extensions may follow, and have no meaning here.
        if !answer.strip_prefix(&*expected).is_some_and(|rest| rest.is_empty() || rest.starts_with(',')) {
            return Err("the answer is to another challenge".to_owned());
        }

        let messages = format!("{},{answer}", self.messages);
        let digest = self.hash.algorithms().0;
        let proof = STANDARD.decode(proof).map_err(|_| invalid)?;
        if proof.len() != digest.output_len() {
            return Err(invalid.to_owned());
        }

        let is_proven = |credential: &&UserScramCredentialRecord| {
            let signature = self.hash.sign(&credential.stored_key, messages.as_bytes());
            let client_key: Vec<u8> = proof.iter().zip(signature.as_ref()).map(|(one, other)| one ^ other).collect();
            is_equal(digest::digest(digest, &client_key).as_ref(), &credential.stored_key)
        };
        let proven = self
            .credentials
            .iter()
            .find(is_proven)
            .ok_or_else(|| format!("wrong password of user {:?}", self.user()))?;

        Ok(format!("v={}", STANDARD.encode(self.hash.sign(&proven.server_key, messages.as_bytes()))))
    }
}

/// The first message of a client (RFC 5802): `n,,n=user,r=nonce`, and perhaps extensions.
struct ClientFirstMessage<'t> {
    /// Without the channel binding that this server does not have, and perhaps with the user to act as.
    header: &'t str,
    /// The rest.
    message: &'t str,
    user: String,
    nonce: &'t str,
}

impl ClientFirstMessage<'_> {
    fn read(token: &[u8]) -> Option<ClientFirstMessage<'_>> {
        let text = str::from_utf8(token).ok()?;
        let (binding, rest) = text.split_once(',')?;
        let (acting, message) = rest.split_once(',')?;
        let mut parts = message.split(',');
        let user = unescaped(parts.next()?.strip_prefix("n=")?)?;
        let nonce = parts.next()?.strip_prefix("r=")?;
        // Nobody may act in another's name.
        let is_own = acting.is_empty() || unescaped(acting.strip_prefix("a=")?)? == user;
        let is_valid = is_own && matches!(binding, "n" | "y") && !nonce.is_empty();
        is_valid.then_some(ClientFirstMessage { header: &text[..text.len() - message.len()], message, user, nonce })
    }
}

/// A name without the signs `=2C` and `=3D`, which stand for `,` and `=`.
fn unescaped(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut plain = parts.next()?.to_owned();
    for part in parts {
        let (sign, rest) = match part.strip_prefix("2C") {
            Some(rest) => (',', rest),
            None => ('=', part.strip_prefix("3D")?),
        };
        plain.push(sign);
        plain.push_str(rest);
    }
    Some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &[u8] = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const LAST: &str =
        "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    fn find(password: &'static str) -> impl FnOnce(&str) -> Vec<UserScramCredentialRecord> {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        move |user| {
            (user == "user")
                .then(|| ["former", password].map(|one| Hash::Sha256.credential(user, one, &salt)))
                .into_iter()
                .flatten()
                .collect()
        }
    }

    /// The exchange in section 3 of RFC 7677.
    #[test]
    fn the_example_of_the_standard_is_accepted() {
        let (challenge, text) = challenge(Hash::Sha256, FIRST, NONCE, find("pencil")).unwrap();
        assert_eq!(text, "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        assert_eq!(challenge.verify(LAST.as_bytes()).unwrap(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(challenge.user(), "user");
    }

    #[test]
    fn changed_answers_are_refused() {
        let (known, _) = challenge(Hash::Sha256, FIRST, NONCE, find("pencil")).unwrap();
        for (from, to) in [("biws", "eSws"), ("r=rOpr", "r=rOps"), ("p=dH", "p=eH"), ("VQ=", ""), ("p=", "q=")] {
            assert!(known.verify(LAST.replacen(from, to, 1).as_bytes()).is_err(), "{from} as {to}");
        }
        for length in 0..LAST.len() {
            assert!(known.verify(&LAST.as_bytes()[..length]).is_err(), "{length} bytes");
        }
        let (other, _) = challenge(Hash::Sha256, FIRST, NONCE, find("pen")).unwrap();
        assert_eq!(other.verify(LAST.as_bytes()).unwrap_err(), "wrong password of user \"user\"");
    }

    #[test]
    fn first_messages_name_one_user() {
        let read =
            |text: &str| ClientFirstMessage::read(text.as_bytes()).map(|first| (first.header.to_owned(), first.user));
        let read_as = |header: &str, user: &str| Some((header.to_owned(), user.to_owned()));
        assert_eq!(read("n,,n=a=2Cb=3Dc,r=x,tokenauth=true"), read_as("n,,", "a,b=c"));
        assert_eq!(read("y,a=user,n=user,r=x"), read_as("y,a=user,", "user"));
        for wrong in [
            "",
            "n",
            "n,",
            "n,,",
            "n,,n=user",
            "n,,n=user,r=",
            "n,,r=x,n=user",
            "n,,n=a=b,r=x",
            "n,a=root,n=user,r=x",
            "p=tls-unique,,n=user,r=x",
            "n,,m=x,n=user,r=x",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
