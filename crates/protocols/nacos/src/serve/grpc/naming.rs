//! Requests of service discovery over gRPC: parses them and writes their responses. Checks no name and no right.

use registry::{Instance, ServiceName};

use super::Call;
use super::dispatch::Answer;
use super::transit::PIECE_BYTES;
use crate::error::Error;
use crate::serve::naming::{self, Watched};
use crate::wire::naming::{
    FuzzyWatchRequest, GivenInstance, InstanceList, InstanceResponse, ServiceListResponse, ServiceRequest,
};
use crate::wire::{self, NoFields, Payload};

const REGISTER: &str = "registerInstance";
const REGISTER_BATCH: &str = "batchRegisterInstance";
const DEREGISTER: &str = "deregisterInstance";

const SUBSCRIBE_RESPONSE: &str = "SubscribeServiceResponse";
const FUZZY_WATCH_RESPONSE: &str = "NamingFuzzyWatchResponse";
const TOO_MANY_PATTERNS: u32 = 50_310;
const TOO_MANY_MATCHES: u32 = 50_311;

/// Answers a request. As in Nacos, a missing right is refused in the type of the response, and all else as `ErrorResponse`.
pub(crate) async fn answer(call: &Call<'_>) -> Result<Payload, Error> {
    let (response, answered) = match call.type_name {
        "InstanceRequest" => ("InstanceResponse", ephemeral_instance(call).await),
        "PersistentInstanceRequest" => ("InstanceResponse", persistent_instance(call).await),
        "BatchInstanceRequest" => ("BatchInstanceResponse", batch(call).await),
        "ServiceQueryRequest" => ("QueryServiceResponse", query(call)),
        "ServiceListRequest" => ("ServiceListResponse", list(call).await),
        "NamingFuzzyWatchRequest" => (FUZZY_WATCH_RESPONSE, fuzzy_watch(call).await),
        _ => return Err(call.unknown()),
    };
    match answered {
        Err(error @ Error::Denied(_)) if response == "ServiceListResponse" => {
            Ok(wire::refusal(response, &error, &ServiceListResponse::default()))
        }
        Err(error @ Error::Denied(_)) => Ok(wire::refusal(response, &error, &NoFields {})),
        other => other,
    }
}

fn parse(call: &Call<'_>) -> Result<(ServiceName, ServiceRequest), Error> {
    let request: ServiceRequest = call.parse()?;
    Ok((naming::service_name(&request.namespace, &request.group_name, &request.service_name)?, request))
}

fn instance(given: GivenInstance) -> Result<Instance, Error> {
    Ok(Instance {
        address: naming::address(&given.ip, given.port, &given.cluster_name)?,
        weight: given.weight.unwrap_or(1.0),
        healthy: given.healthy,
        enabled: given.enabled,
        metadata: given.metadata,
        id: given.instance_id,
    })
}

fn unknown_type(given: &str, known: &[&str]) -> Error {
    Error::Invalid(format!("invalid type '{given:.40}': use {}", known.join(" or ")))
}

/// The type of the request decides the kind of the instance, whatever its field `ephemeral` says.
async fn ephemeral_instance(call: &Call<'_>) -> Result<Payload, Error> {
    let (service, request) = parse(call)?;
    let shared = call.shared;
    let caller = &call.caller;
    let given = request.instance.map(instance);
    match request.operation.as_str() {
        REGISTER => {
            let instance = given.ok_or(Error::Missing("instance"))??;
            naming::publish(shared, caller, call.session, &service, vec![instance]).await?;
        }
        DEREGISTER => {
            let address = given.and_then(Result::ok).map(|instance| instance.address);
            naming::unpublish(shared, caller, call.session, &service, address).await?;
        }
        other => return Err(unknown_type(other, &[REGISTER, DEREGISTER])),
    }
    Ok(wire::success("InstanceResponse", &InstanceResponse { operation: &request.operation }))
}

async fn persistent_instance(call: &Call<'_>) -> Result<Payload, Error> {
    let (service, request) = parse(call)?;
    let instance = instance(request.instance.ok_or(Error::Missing("instance"))?)?;
    match request.operation.as_str() {
        REGISTER => naming::register(call.shared, &call.caller, &service, instance, false).await?,
        DEREGISTER => naming::deregister(call.shared, &call.caller, &service, instance.address).await?,
        other => return Err(unknown_type(other, &[REGISTER, DEREGISTER])),
    }
    Ok(wire::success("InstanceResponse", &InstanceResponse { operation: &request.operation }))
}

async fn batch(call: &Call<'_>) -> Result<Payload, Error> {
    let (service, request) = parse(call)?;
    if request.operation != REGISTER_BATCH {
        return Err(unknown_type(&request.operation, &[REGISTER_BATCH]));
    }
    let instances = request.instances.into_iter().map(instance).collect::<Result<Vec<_>, _>>()?;
    naming::publish(call.shared, &call.caller, call.session, &service, instances).await?;
    Ok(wire::success("BatchInstanceResponse", &InstanceResponse { operation: REGISTER_BATCH }))
}

fn query(call: &Call<'_>) -> Result<Payload, Error> {
    let (service, request) = parse(call)?;
    let service_info = naming::query(call.shared, &call.caller, &service, &request.cluster, request.healthy_only)?;
    Ok(wire::success("QueryServiceResponse", &InstanceList { service_info, message: None }))
}

/// Answers a subscription or its end. A large list is shared with the pushes, unless it would have to wait.
pub(super) async fn subscribe(call: &Call<'_>) -> Result<Answer, Error> {
    let (service, request) = parse(call)?;
    let shared = call.shared;
    let caller = &call.caller;
    let clusters = &request.clusters;
    let listed = if request.subscribe {
        naming::subscribe(shared, caller, call.session, &service, clusters).await
    } else {
        naming::unsubscribe(shared, call.session, &service, clusters);
        naming::query(shared, caller, &service, clusters, false)
    };
    let mut service_info = match listed {
        Err(error @ Error::Denied(_)) => return Ok(wire::refusal(SUBSCRIBE_RESPONSE, &error, &NoFields {}).into()),
        other => other?,
    };
    let hosts = &mut service_info.hosts;
    let loan = if hosts.bytes() > PIECE_BYTES { shared.transit.lane(hosts.bytes()).lend(hosts, None) } else { None };
    let list = loan.inspect(|_| drop(hosts.take()));
    let payload = wire::success(SUBSCRIBE_RESPONSE, &InstanceList { service_info, message: Some("success") });
    Ok(Answer { payload, list })
}

async fn list(call: &Call<'_>) -> Result<Payload, Error> {
    let request: ServiceRequest = call.parse()?;
    let size = usize::try_from(request.page_size).unwrap_or(0);
    let skipped = usize::try_from(request.page_no).unwrap_or(0).saturating_sub(1).saturating_mul(size);
    let (count, service_names) =
        naming::service_page(call.shared, &call.caller, &request.namespace, &request.group_name, skipped, size).await?;
    Ok(wire::success("ServiceListResponse", &ServiceListResponse { count, service_names }))
}

async fn fuzzy_watch(call: &Call<'_>) -> Result<Payload, Error> {
    let request: FuzzyWatchRequest = call.parse()?;
    let watched = match request.watch_type.as_str() {
        "WATCH" => naming::watch_pattern(call.shared, &call.caller, call.session, request).await?,
        "CANCEL_WATCH" => {
            naming::unwatch_pattern(call.shared, call.session, &request.group_key_pattern);
            return Ok(wire::success(FUZZY_WATCH_RESPONSE, &NoFields {}));
        }
        other => return Err(unknown_type(other, &["WATCH", "CANCEL_WATCH"])),
    };
    let (code, problem, key, limit) = match watched {
        Watched::All => return Ok(wire::success(FUZZY_WATCH_RESPONSE, &NoFields {})),
        Watched::TooManyPatterns { limit } => {
            (TOO_MANY_PATTERNS, "too many fuzzy watches on this connection", "nacos.service_patterns", limit)
        }
        Watched::TooManyMatches { limit } => {
            (TOO_MANY_MATCHES, "the pattern matches too many services", "nacos.service_pattern_matches", limit)
        }
    };
    call.caller.member.note_limit(key);
    let message = format!("{problem}: the limit is {key} = {limit}");
    Ok(wire::refusal_with(FUZZY_WATCH_RESPONSE, 500, code, &message, &NoFields {}))
}
