//! Signed tokens (RFC 7519) as etcd makes and reads them: the claims `username`, `revision` and `exp`, under one method
//! and one key for the whole ensemble.
//!
//! The crate `jsonwebtoken` is no substitute: it signs by AWS-LC or by the `rsa` crate, whose timing tells the private key
//! (RUSTSEC-2023-0071), and it knows neither ES512 nor `EC PRIVATE KEY` files. ring signs here, and crates read the keys.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use p521::ecdsa::signature::{Signer as _, Verifier as _};
use p521::ecdsa::{Signature as LongSignature, SigningKey as LongSigningKey, VerifyingKey as LongVerifyingKey};
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED, ECDSA_P384_SHA384_FIXED_SIGNING,
    ED25519, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512,
    RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RSA_PSS_SHA256, RSA_PSS_SHA384,
    RSA_PSS_SHA512, RsaEncoding, RsaKeyPair, UnparsedPublicKey, VerificationAlgorithm,
};
use ring::{hmac, signature};
use rsa::pkcs1::RsaPublicKeyRef;
use sec1::EcPrivateKey;
use serde_json::{Value, json};
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::x509::SubjectPublicKeyInfo;

/// What a token says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claims {
    pub(super) user: String,
    /// The authentication revision at which it was made.
    pub(super) revision: u64,
}

/// Makes and reads the tokens of one method and key.
pub(super) struct Jwt {
    method: &'static str,
    signer: Option<Signer>,
    verifier: Verifier,
    ttl_seconds: u64,
    random: SystemRandom,
}

enum Signer {
    Shared(hmac::Key),
    Rsa(Box<RsaKeyPair>, &'static dyn RsaEncoding),
    Elliptic(EcdsaKeyPair),
    LongElliptic(Box<LongSigningKey>),
    Edwards(Ed25519KeyPair),
}

enum Verifier {
    Shared(hmac::Key),
    Public(UnparsedPublicKey<Vec<u8>>),
    LongElliptic(Box<LongVerifyingKey>),
}

/// The kinds of signature.
#[derive(Clone, Copy)]
enum Family {
    Shared(hmac::Algorithm),
    Rsa(&'static dyn RsaEncoding, &'static dyn VerificationAlgorithm),
    Elliptic(&'static EcdsaSigningAlgorithm, &'static dyn VerificationAlgorithm),
    /// On P-521, which ring lacks.
    LongElliptic,
    Edwards,
}

fn families() -> [(&'static str, Family); 13] {
    [
        ("HS256", Family::Shared(hmac::HMAC_SHA256)),
        ("HS384", Family::Shared(hmac::HMAC_SHA384)),
        ("HS512", Family::Shared(hmac::HMAC_SHA512)),
        ("RS256", Family::Rsa(&RSA_PKCS1_SHA256, &RSA_PKCS1_2048_8192_SHA256)),
        ("RS384", Family::Rsa(&RSA_PKCS1_SHA384, &RSA_PKCS1_2048_8192_SHA384)),
        ("RS512", Family::Rsa(&RSA_PKCS1_SHA512, &RSA_PKCS1_2048_8192_SHA512)),
        ("PS256", Family::Rsa(&RSA_PSS_SHA256, &RSA_PSS_2048_8192_SHA256)),
        ("PS384", Family::Rsa(&RSA_PSS_SHA384, &RSA_PSS_2048_8192_SHA384)),
        ("PS512", Family::Rsa(&RSA_PSS_SHA512, &RSA_PSS_2048_8192_SHA512)),
        ("ES256", Family::Elliptic(&ECDSA_P256_SHA256_FIXED_SIGNING, &ECDSA_P256_SHA256_FIXED)),
        ("ES384", Family::Elliptic(&ECDSA_P384_SHA384_FIXED_SIGNING, &ECDSA_P384_SHA384_FIXED)),
        ("ES512", Family::LongElliptic),
        ("EdDSA", Family::Edwards),
    ]
}

impl Jwt {
    /// A method by its name, and the contents of the files with the keys. Without a private key tokens can only be
    /// read.
    ///
    /// # Errors
    /// What is wrong, as a clause about the setting.
    pub(super) fn new(
        method: &str,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
        ttl_seconds: u64,
    ) -> Result<Jwt, String> {
        let known = families();
        let Some((method, family)) = known.iter().find(|(name, _)| *name == method) else {
            let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
            return Err(format!("unknown sign-method {method:?}, use one of {}", names.join(", ")));
        };

        let random = SystemRandom::new();
        let (signer, verifier) = match *family {
            Family::Shared(algorithm) => {
                let secret = private.ok_or("priv-key is missing: the file with the shared secret")?;
                let key = hmac::Key::new(algorithm, secret);
                (Some(Signer::Shared(key.clone())), Verifier::Shared(key))
            }
            Family::Rsa(encoding, verification) => {
                let pair = private.map(rsa_pair).transpose()?;
                let public = public_half(public, pair.as_ref().map(|pair| pair.public_key().as_ref()))?;
                let signer = pair.map(|pair| Signer::Rsa(Box::new(pair), encoding));
                (signer, Verifier::Public(UnparsedPublicKey::new(verification, public)))
            }
            Family::Elliptic(algorithm, verification) => {
                let pair = private.map(|text| elliptic_pair(algorithm, text, &random)).transpose()?;
                let public = public_half(public, pair.as_ref().map(|pair| pair.public_key().as_ref()))?;
                (pair.map(Signer::Elliptic), Verifier::Public(UnparsedPublicKey::new(verification, public)))
            }
            Family::LongElliptic => {
                let key = private.map(long_elliptic_key).transpose()?;
                let own = key.as_ref().map(|key| key.verifying_key().to_sec1_point(false).as_bytes().to_vec());
                let public = public_half(public, own.as_deref())?;
                let verifier = LongVerifyingKey::from_sec1_bytes(&public)
                    .map_err(|error| format!("invalid pub-key, a key on P-521 is required: {error}"))?;
                (key.map(|key| Signer::LongElliptic(Box::new(key))), Verifier::LongElliptic(Box::new(verifier)))
            }
            Family::Edwards => {
                let pair = private.map(edwards_pair).transpose()?;
                let public = public_half(public, pair.as_ref().map(|pair| pair.public_key().as_ref()))?;
                (pair.map(Signer::Edwards), Verifier::Public(UnparsedPublicKey::new(&ED25519, public)))
            }
        };
        Ok(Jwt { method, signer, verifier, ttl_seconds, random })
    }

    /// A token for a user; `None` if there is no private key.
    pub(super) fn sign(&self, claims: &Claims, now_seconds: u64) -> Option<String> {
        let signer = self.signer.as_ref()?;
        let head = json!({ "alg": self.method, "typ": "JWT" }).to_string();
        let expiry = now_seconds.saturating_add(self.ttl_seconds);
        let body = json!({ "username": claims.user, "revision": claims.revision, "exp": expiry }).to_string();
        let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(head), URL_SAFE_NO_PAD.encode(body));
        let signature = self.signature(signer, signed.as_bytes())?;
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    fn signature(&self, signer: &Signer, message: &[u8]) -> Option<Vec<u8>> {
        match signer {
            Signer::Shared(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Signer::Rsa(pair, encoding) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(*encoding, &self.random, message, &mut signature).ok()?;
                Some(signature)
            }
            Signer::Elliptic(pair) => Some(pair.sign(&self.random, message).ok()?.as_ref().to_vec()),
            Signer::LongElliptic(key) => {
                let signature: LongSignature = key.try_sign(message).ok()?;
                Some(signature.to_bytes().to_vec())
            }
            Signer::Edwards(pair) => Some(pair.sign(message).as_ref().to_vec()),
        }
    }

    /// What a token says, if it is ours and not over.
    pub(super) fn verify(&self, token: &str, now_seconds: u64) -> Option<Claims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (head, body) = signed.split_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;

        // The method is ours whatever the token claims; one that claims another was not made by us.
        if read(head)?.get("alg")?.as_str()? != self.method {
            return None;
        }
        match &self.verifier {
            Verifier::Shared(key) => hmac::verify(key, signed.as_bytes(), &signature).ok()?,
            Verifier::Public(key) => key.verify(signed.as_bytes(), &signature).ok()?,
            Verifier::LongElliptic(key) => {
                key.verify(signed.as_bytes(), &LongSignature::from_slice(&signature).ok()?).ok()?;
            }
        }

        let claims = read(body)?;
        let time = |name: &str| claims.get(name).map(Value::as_f64);
        #[expect(clippy::cast_precision_loss, reason = "seconds since 1970 are exact far beyond any date that matters")]
        let now = now_seconds as f64;
        // A time that is there must be a number, and in order.
        let over = time("exp").is_some_and(|expiry| expiry.is_none_or(|expiry| expiry < now));
        let early = time("nbf").is_some_and(|begin| begin.is_none_or(|begin| begin > now));
        if over || early {
            return None;
        }

        Some(Claims { user: claims.get("username")?.as_str()?.to_owned(), revision: claims.get("revision")?.as_u64()? })
    }
}

fn read(part: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// The public key that is stated, or else that of the pair.
fn public_half(stated: Option<&[u8]>, of_pair: Option<&[u8]>) -> Result<Vec<u8>, String> {
    let Some(text) = stated else {
        return of_pair
            .map(<[u8]>::to_vec)
            .ok_or_else(|| "pub-key and priv-key are missing: set one or both".to_owned());
    };
    let found = blocks(text).find_map(|block| public_key(&block.contents));
    let public = found.ok_or("invalid pub-key: no PUBLIC KEY, RSA PUBLIC KEY or CERTIFICATE block in the file")?;
    if of_pair.is_some_and(|own| own != public) {
        return Err("pub-key does not match priv-key".to_owned());
    }
    Ok(public)
}

/// The key in a `PUBLIC KEY`, a `CERTIFICATE` or an `RSA PUBLIC KEY`: the numbers of an RSA key, the point of an elliptic one. As in
/// etcd, the contents count, whatever the label says.
fn public_key(der: &[u8]) -> Option<Vec<u8>> {
    if let Ok((_, key)) = SubjectPublicKeyInfo::from_der(der) {
        return Some(key.subject_public_key.data.to_vec());
    }
    if let Ok((_, certificate)) = X509Certificate::from_der(der) {
        return Some(certificate.public_key().subject_public_key.data.to_vec());
    }
    RsaPublicKeyRef::try_from(der).is_ok().then(|| der.to_vec())
}

fn rsa_pair(text: &[u8]) -> Result<RsaKeyPair, String> {
    let der = private_block(text)?;
    RsaKeyPair::from_der(&der)
        .or_else(|_| RsaKeyPair::from_pkcs8(&der))
        .map_err(|error| format!("invalid priv-key, an RSA key is required: {error}"))
}

fn elliptic_pair(
    algorithm: &'static EcdsaSigningAlgorithm,
    text: &[u8],
    random: &SystemRandom,
) -> Result<EcdsaKeyPair, String> {
    let der = private_block(text)?;
    let pair = match EcPrivateKey::try_from(der.as_slice()) {
        Ok(EcPrivateKey { private_key, public_key: Some(public_key), .. }) => {
            EcdsaKeyPair::from_private_key_and_public_key(algorithm, private_key, public_key, random)
        }
        _ => EcdsaKeyPair::from_pkcs8(algorithm, &der, random),
    };
    pair.map_err(|error| format!("priv-key does not match the sign-method: {error}"))
}

fn long_elliptic_key(text: &[u8]) -> Result<LongSigningKey, String> {
    let key = p521::SecretKey::from_der(&private_block(text)?);
    key.map(LongSigningKey::from).map_err(|error| format!("priv-key does not match the sign-method: {error}"))
}

fn edwards_pair(text: &[u8]) -> Result<Ed25519KeyPair, String> {
    let der = private_block(text)?;
    signature::Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der)
        .map_err(|error| format!("invalid priv-key, an Ed25519 key is required: {error}"))
}

/// The first private key of a PEM file. A file of parameters before it is how `openssl ecparam` writes.
fn private_block(text: &[u8]) -> Result<Vec<u8>, String> {
    let found = blocks(text).find(|block| block.label.ends_with("PRIVATE KEY"));
    found.map(|block| block.contents).ok_or_else(|| "invalid priv-key: no PRIVATE KEY block in the file".into())
}

/// The blocks of a PEM file, without those that are damaged. Lines may be indented, as in a file that was cut out of another one.
fn blocks(text: &[u8]) -> impl Iterator<Item = Pem> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let text = lines.collect::<Vec<_>>().join(&b'\n');
    Pem::iter_from_buffer(&text).flatten().collect::<Vec<_>>().into_iter()
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::STANDARD;
    use proptest::prelude::*;

    use super::*;

    fn claims() -> Claims {
        Claims { user: "alice".to_owned(), revision: 7 }
    }

    /// A file that OpenSSL has written, by `generate.sh` beside it.
    fn key_file(name: &str) -> Vec<u8> {
        std::fs::read(format!("{}/tests/keys/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    #[test]
    fn an_indented_file_is_read_as_well() {
        let key = key_file("prime256v1.key");
        let indented: String =
            String::from_utf8(key.clone()).unwrap().lines().flat_map(|line| ["  ", line, "\r\n"]).collect();
        assert_eq!(private_block(indented.as_bytes()), private_block(&key));
    }

    fn check(method: &str, public: Option<&[u8]>, private: &[u8]) {
        let both = Jwt::new(method, public, Some(private), 60).unwrap();
        let token = both.sign(&claims(), 1000).unwrap();
        assert_eq!(both.verify(&token, 1060), Some(claims()), "{method}");
        assert_eq!(both.verify(&token, 1061), None, "{method}: it is over");
        let (signed, _) = token.rsplit_once('.').unwrap();
        assert_eq!(both.verify(&format!("{signed}.AAAA"), 1000), None, "{method}: the signature is another");
        let (head, rest) = token.split_once('.').unwrap();
        let (_, signature) = rest.rsplit_once('.').unwrap();
        let body = URL_SAFE_NO_PAD.encode(r#"{"username":"root","revision":7,"exp":2000}"#);
        assert_eq!(both.verify(&format!("{head}.{body}.{signature}"), 1000), None, "{method}: the claims are others");
        if let Some(public) = public {
            let reader = Jwt::new(method, Some(public), None, 60).unwrap();
            assert_eq!(reader.verify(&token, 1000), Some(claims()), "{method}");
            assert_eq!(reader.sign(&claims(), 1000), None, "{method}: there is no key to sign with");
        }
    }

    #[test]
    fn every_family_signs_what_it_verifies() {
        for method in ["HS256", "HS384", "HS512"] {
            check(method, None, b"a shared secret");
        }
        let pairs: [(&str, &[&str]); 5] = [
            ("rsa", &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]),
            ("prime256v1", &["ES256"]),
            ("secp384r1", &["ES384"]),
            ("secp521r1", &["ES512"]),
            ("ed25519", &["EdDSA"]),
        ];
        for (kind, methods) in pairs {
            let [private, public, repacked, certificate] =
                ["key", "pub", "pkcs8", "crt"].map(|form| key_file(&format!("{kind}.{form}")));
            for method in methods {
                check(method, Some(&public), &private);
                check(method, Some(&certificate), &private);
                check(method, None, &repacked);
            }
        }
    }

    #[test]
    fn an_rsa_key_is_read_in_each_form_that_etcd_reads() {
        let private = key_file("rsa.key");
        let numbers = key_file("rsa.pkcs1");
        check("RS256", Some(&numbers), &private);
        // A private key is no public one, and says so instead of being published.
        assert!(Jwt::new("RS256", Some(&private), None, 60).err().unwrap().contains("CERTIFICATE"));
    }

    proptest! {
        #[test]
        fn garbage_is_no_key(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
            let text = format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", STANDARD.encode(&bytes));
            for method in ["RS256", "ES256", "ES512", "EdDSA"] {
                prop_assert!(Jwt::new(method, None, Some(text.as_bytes()), 60).is_err());
                prop_assert!(Jwt::new(method, Some(text.as_bytes()), None, 60).is_err());
            }
        }
    }

    #[test]
    fn settings_that_cannot_work_are_refused() {
        let error = |method, public, private| Jwt::new(method, public, private, 60).err().unwrap();
        assert!(error("none", None, None).contains("use one of HS256"));
        assert!(error("HS256", None, None).contains("priv-key"));
        assert!(error("RS256", None, None).contains("pub-key"));
        assert!(error("RS256", None, Some(&b"nonsense"[..])).contains("PRIVATE KEY"));
        assert!(error("ES256", Some(&b"nonsense"[..]), None).contains("PUBLIC KEY"));
    }

    #[test]
    fn a_token_that_claims_another_method_is_not_ours() {
        let own = Jwt::new("HS256", None, Some(b"secret"), 60).unwrap();
        let other = Jwt::new("HS384", None, Some(b"secret"), 60).unwrap();
        assert_eq!(own.verify(&other.sign(&claims(), 0).unwrap(), 0), None);
        for garbage in ["", ".", "..", "a.b", "a.b.c", "e30.e30.e30"] {
            assert_eq!(own.verify(garbage, 0), None);
        }
    }
}
