//! The client's side of SASL, for requests of the active controller to brokers. Knows texts and proofs, no connection.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::digest::digest;

use super::{Hash, is_equal};

/// The rounds that Kafka allows for SCRAM. A higher number from a broker would keep a thread busy.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=16_384;

/// The only message of PLAIN.
pub(crate) fn plain_message(user: &str, password: &str) -> String {
    format!("\0{user}\0{password}")
}

/// One login by SCRAM (RFC 5802).
pub(crate) struct ScramClient {
    hash: Hash,
    nonce: String,
    /// The first message without its header.
    first: String,
}

/// The signature by which the server proves that it knows the user.
pub(crate) struct ServerProof(String);

impl ScramClient {
    /// `nonce` is a random text without a comma.
    pub(crate) fn new(hash: Hash, user: &str, nonce: &str) -> ScramClient {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        ScramClient { hash, nonce: nonce.to_owned(), first: format!("n={user},r={nonce}") }
    }

    pub(crate) fn first_message(&self) -> String {
        format!("n,,{}", self.first)
    }

    /// The answer to the server's challenge, and the proof that the server must give in return. It takes milliseconds.
    ///
    /// # Errors
    /// The challenge is invalid.
    pub(crate) fn answer(&self, password: &str, challenge: &[u8]) -> Result<(String, ServerProof), String> {
        let invalid = "the SCRAM challenge is invalid";
        let challenge = str::from_utf8(challenge).map_err(|_| invalid)?;
        let field = |name| challenge.split(',').find_map(|part| part.strip_prefix(name)).ok_or(invalid);
        let nonce = Some(field("r=")?).filter(|nonce| nonce.starts_with(&self.nonce)).ok_or(invalid)?;
        let salt = STANDARD.decode(field("s=")?).map_err(|_| invalid)?;
        let iterations: NonZeroU32 = field("i=")?.parse().map_err(|_| invalid)?;
        if !ITERATIONS.contains(&iterations.get()) {
            let (least, most) = ITERATIONS.into_inner();
            return Err(format!("the SCRAM challenge has {iterations} iterations: Kafka allows {least} to {most}"));
        }
        let salted = self.hash.salted(password, &salt, iterations);
        let answer = format!("c=biws,r={nonce}");
        let messages = format!("{},{challenge},{answer}", self.first);
        let sign = |key: &[u8]| self.hash.sign(key, messages.as_bytes());
        let client_key = self.hash.sign(&salted, b"Client Key");
        let signature = sign(digest(self.hash.algorithms().0, client_key.as_ref()).as_ref());
        let proof: Vec<u8> =
            client_key.as_ref().iter().zip(signature.as_ref()).map(|(one, other)| one ^ other).collect();
        let expected = STANDARD.encode(sign(self.hash.sign(&salted, b"Server Key").as_ref()));
        Ok((format!("{answer},p={}", STANDARD.encode(proof)), ServerProof(format!("v={expected}"))))
    }
}

impl ServerProof {
    /// Whether the server's last message has this proof. Extensions may follow it.
    pub(crate) fn is_in(&self, message: &[u8]) -> bool {
        message.split(|byte| *byte == b',').next().is_some_and(|proof| is_equal(proof, self.0.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHALLENGE: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

    fn client() -> ScramClient {
        ScramClient::new(Hash::Sha256, "user", "rOprNGfwEbeRWgbNEkqO")
    }

    /// The exchange in section 3 of RFC 7677.
    #[test]
    fn the_client_sends_the_messages_of_the_standard() {
        assert_eq!(client().first_message(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let (answer, proof) = client().answer("pencil", CHALLENGE.as_bytes()).unwrap();
        assert!(answer.ends_with("$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{answer}");
        assert!(proof.is_in(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert!(!proof.is_in(b"v=") && !proof.is_in(b""));
        assert_eq!(ScramClient::new(Hash::Sha512, "a,b=c", "x").first_message(), "n,,n=a=2Cb=3Dc,r=x");
    }

    #[test]
    fn a_challenge_with_another_nonce_or_too_many_iterations_is_refused() {
        for (from, to) in
            [("r=rOpr", "r=xOpr"), ("i=4096", "i=4000000000"), ("i=4096", "i=0"), ("s=W", "s=?"), (",s=", ",")]
        {
            assert!(client().answer("pencil", CHALLENGE.replace(from, to).as_bytes()).is_err(), "{to}");
        }
    }
}
