//! gRPC requests for locks. Decides nothing.
//!
//! The fencing token is an addition to Nacos's messages, which official clients ignore. The response has it as `fencingToken`,
//! and a release may name it in `lockInstance.params.fencingToken`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Call;
use crate::error::Error;
use crate::serve::locks;
use crate::serve::now_milliseconds;
use crate::wire::{self, Payload, lenient};

const RESPONSE: &str = "LockOperationResponse";

/// The operations that came with the client 3.3.
const NEWER_OPERATIONS: [&str; 2] = ["RENEW", "CANCEL_WAIT"];
const UNSUPPORTED: &str =
    "reentrant locks, waiting and renewal are not supported: use the lockType NACOS_LOCK, with ACQUIRE and RELEASE";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LockRequest {
    #[serde(deserialize_with = "lenient::or_default")]
    lock_instance: LockInstance,
    #[serde(deserialize_with = "lenient::text")]
    lock_operation_enum: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LockInstance {
    #[serde(deserialize_with = "lenient::text")]
    key: String,
    /// The duration in milliseconds. A negative one stands for the default.
    #[serde(deserialize_with = "lenient::optional_number")]
    expired_time: Option<i64>,
    #[serde(deserialize_with = "lenient::text")]
    lock_type: String,
    #[serde(deserialize_with = "lenient::or_default")]
    params: LockParameters,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LockParameters {
    #[serde(deserialize_with = "lenient::optional_number")]
    fencing_token: Option<u64>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct LockResponse {
    result: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    fencing_token: Option<u64>,
}

pub(crate) async fn answer(call: &Call<'_>) -> Result<Payload, Error> {
    Ok(match operate(call, call.parse()?).await {
        Ok(fencing_token) => wire::success(RESPONSE, &LockResponse { result: fencing_token.is_some(), fencing_token }),
        Err(error) => {
            error.note_limit(&call.caller.member);
            wire::refusal(RESPONSE, &error, &LockResponse::default())
        }
    })
}

async fn operate(call: &Call<'_>, request: LockRequest) -> Result<Option<u64>, Error> {
    let LockInstance { key, expired_time, lock_type, params } = request.lock_instance;
    let shared = call.shared;
    let operation = request.lock_operation_enum.as_str();
    if !["", "NACOS_LOCK"].contains(&lock_type.as_str()) || NEWER_OPERATIONS.contains(&operation) {
        if shared.unsupported_locks.note(now_milliseconds(), || format!("{key:.200}")) {
            tracing::warn!("refused the lock {:?}: {UNSUPPORTED}", format!("{key:.200}"));
        }
        return Err(Error::Invalid(UNSUPPORTED.to_owned()));
    }

    let caller = &call.caller;
    let owner = &call.session.name;
    match operation {
        "ACQUIRE" => {
            let duration = expired_time.and_then(|time| u64::try_from(time).ok()).map(Duration::from_millis);
            locks::acquire(shared, caller, owner, &key, duration).await
        }
        "RELEASE" => locks::release(shared, caller, owner, &key, params.fencing_token).await,
        _ => Err(Error::Invalid("invalid lockOperationEnum: use ACQUIRE or RELEASE".to_owned())),
    }
}
