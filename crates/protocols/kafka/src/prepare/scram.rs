//! SCRAM credentials of users (KIP-554). Records hold keys that follow from a salted password, never the password.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use kafka_protocol::protocol::StrBytes;
use ring::{digest, hmac};

use super::decision::Decision;
use crate::error::{ApiError, outcome};
use crate::records::{Record, RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use crate::tables::{SCRAM, scram_key};

const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

/// The first `metadata.version` with records for SCRAM: 3.5-IV2.
pub(super) const SCRAM_LEVEL: i16 = 11;

const ITERATIONS: std::ops::RangeInclusive<i32> = 4096..=16_384;

impl Decision<'_, '_> {
    pub(super) fn alter_credentials(
        &mut self,
        request: &AlterUserScramCredentialsRequest,
    ) -> Result<AlterUserScramCredentialsResponse, ApiError> {
        let mut altered: BTreeMap<StrBytes, Result<Record, ApiError>> = BTreeMap::new();
        let deletions =
            request.deletions.iter().map(|deletion| (&deletion.name, self.delete(&deletion.name, deletion.mechanism)));
        let upsertions = request.upsertions.iter().map(|wanted| (&wanted.name, upsert(wanted)));
        for (name, change) in deletions.chain(upsertions) {
            let message = "A user credential cannot be altered twice in the same request";
            let twice = || Err(ApiError::new(ResponseError::DuplicateResource, message));
            altered.entry(name.clone()).and_modify(|change| *change = twice()).or_insert(change);
        }

        let mut results = Vec::new();
        for (name, change) in altered {
            let message = "SCRAM needs metadata.version 3.5-IV2 or later: upgrade it with kafka-features";
            let is_supported = self.cluster.level >= SCRAM_LEVEL;
            let change =
                if is_supported { change } else { Err(ApiError::new(ResponseError::UnsupportedVersion, message)) };
            let (code, message) = outcome(&change);
            self.effects.append_all(change);
            let result = AlterUserScramCredentialsResult::default().with_user(name);
            results.push(result.with_error_code(code).with_error_message(message));
        }
        Ok(AlterUserScramCredentialsResponse::default().with_results(results))
    }

    fn delete(&self, name: &str, mechanism: i8) -> Result<Record, ApiError> {
        algorithms(name, mechanism)?;
        if self.cluster.tables.0.get(SCRAM, &scram_key(name, mechanism)).is_none() {
            let message = "Attempt to delete a user credential that does not exist";
            return Err(ApiError::new(ResponseError::ResourceNotFound, message));
        }
        Ok(RemoveUserScramCredentialRecord { name: name.to_owned(), mechanism }.into())
    }
}

fn upsert(wanted: &ScramCredentialUpsertion) -> Result<Record, ApiError> {
    let (digest, mac) = algorithms(&wanted.name, wanted.mechanism)?;
    let refused = |message: &str| Err(ApiError::new(ResponseError::UnacceptableCredential, message));
    if wanted.iterations < *ITERATIONS.start() {
        return refused("Too few iterations");
    }
    if wanted.iterations > *ITERATIONS.end() {
        return refused("Too many iterations");
    }
    let password = hmac::Key::new(mac, &wanted.salted_password);
    let client_key = hmac::sign(&password, b"Client Key");
    let credential = UserScramCredentialRecord {
        name: wanted.name.to_string(),
        mechanism: wanted.mechanism,
        salt: wanted.salt.to_vec(),
        stored_key: digest::digest(digest, client_key.as_ref()).as_ref().to_vec(),
        server_key: hmac::sign(&password, b"Server Key").as_ref().to_vec(),
        iterations: wanted.iterations,
    };
    Ok(credential.into())
}

fn algorithms(name: &str, mechanism: i8) -> Result<(&'static digest::Algorithm, hmac::Algorithm), ApiError> {
    if name.is_empty() {
        return Err(ApiError::new(ResponseError::UnacceptableCredential, "Username must not be empty"));
    }
    match mechanism {
        SHA_256 => Ok((&digest::SHA256, hmac::HMAC_SHA256)),
        SHA_512 => Ok((&digest::SHA512, hmac::HMAC_SHA512)),
        _ => Err(ApiError::new(ResponseError::UnsupportedSaslMechanism, "Unknown SCRAM mechanism")),
    }
}
