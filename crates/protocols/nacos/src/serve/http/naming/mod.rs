//! Routes of service discovery over HTTP, in the versions 1, 2 and 3. They parse, call [`crate::serve::naming`], and decide nothing.

mod catalog;
mod clients;
mod clusters;
mod input;
mod instances;
mod operator;
mod services;

use std::sync::Arc;

use super::response::{self, Refusal, Reply, Response};
use super::{Call, Version};
use crate::serve::{Caller, Shared};

/// Nacos's codes in the answers of the versions 2 and 3.
mod code {
    pub(super) const NOT_FOUND: i32 = 20004;
    pub(super) const WEIGHT: i32 = 21001;
    pub(super) const METADATA: i32 = 21002;
    pub(super) const NO_INSTANCE: i32 = 21003;
    pub(super) const SELECTOR: i32 = 21006;
    pub(super) const NO_SERVICE: i32 = 21008;
    pub(super) const HEALTH_CHECK_RUNNING: i32 = 21011;
}

/// Answers the paths below `/v1/ns`, `/v2/ns`, `/v3/client/ns` and `/v3/admin/ns`.
pub(super) async fn route(call: &Call) -> Reply {
    input::check_sizes(call)?;
    let (method, path) = call.route();
    match path.split_once("/ns/") {
        Some(("/v1" | "/v2" | "/v3/admin", rest)) => route_versions(call, method, rest).await,
        Some(("/v3/client", rest)) => match (method, rest) {
            ("POST", "instance") => instances::register_or_beat(call).await,
            ("DELETE", "instance") => instances::deregister(call).await,
            ("GET", "instance/list") => instances::list_hosts(call),
            _ => Ok(response::unknown_path(call)),
        },
        _ => Ok(response::unknown_path(call)),
    }
}

async fn route_versions(call: &Call, method: &str, path: &str) -> Reply {
    use Version::{V1, V2, V3};
    match (call.version, method, path) {
        (V1 | V2, "PUT", "instance/beat") => instances::beat(call).await,
        (V1 | V2, "GET", "instance/list") => instances::list(call),
        (V3, "GET", "instance/list") => catalog::all_instances(call),
        (_, "POST", "instance") => instances::register(call).await,
        (_, "DELETE", "instance") => instances::deregister(call).await,
        (_, "PUT", "instance") => instances::update(call).await,
        (V1 | V2, "PATCH", "instance") | (V3, "PUT", "instance/partial") => instances::patch(call).await,
        (_, "GET", "instance") => instances::get(call),
        (_, "PUT" | "DELETE", "instance/metadata/batch") => instances::change_metadata(call, method == "PUT").await,
        (V1, "GET", "instance/statuses") => instances::statuses(call, call.parameters.required("key")?),

        (_, "POST", "service") => services::create(call).await,
        (_, "PUT", "service") => services::update(call).await,
        (_, "DELETE", "service") => services::delete(call).await,
        (_, "GET", "service") => services::get(call),
        (V1 | V2, "GET", "service/list") => services::list(call).await,
        (V1, "GET", "service/names") => services::search(call).await,
        (V1 | V3, "GET", "service/subscribers") => clients::subscribers(call),
        (V1 | V3, "GET", "service/selector/types") => Ok(services::selector_types(call)),

        (V1, "GET", "catalog/services") | (V3, "GET", "service/list") => catalog::services(call).await,
        (V1, "GET", "catalog/service") => catalog::service(call),
        (V1 | V2, "GET", "catalog/instances") => catalog::instances(call),

        (V1 | V3, "PUT", "cluster") => clusters::update(call).await,
        (_, "PUT", "health" | "health/instance") => clusters::set_health(call).await,
        (V1 | V3, "GET", "health/checkers") => Ok(clusters::checkers(call)),

        (V2 | V3, "GET", "client/list") => clients::list(call).await,
        (V2 | V3, "GET", "client") => clients::get(call).await,
        (V2 | V3, "GET", "client/publish/list") => clients::publications(call).await,
        (V2 | V3, "GET", "client/subscribe/list") => clients::subscriptions(call).await,
        (V2 | V3, "GET", "client/service/publisher/list") => clients::publishers_of_service(call),
        (V2 | V3, "GET", "client/service/subscriber/list") => clients::subscribers_of_service(call),

        (_, "GET", "operator/metrics" | "ops/metrics") => operator::metrics(call).await,
        (_, "GET", "operator/switches" | "ops/switches") => operator::switches(call),
        (_, "PUT", "operator/switches" | "ops/switches") => operator::refuse_switch(call),
        _ => Ok(response::unknown_path(call)),
    }
}

/// The answer to a write.
fn ok(call: &Call) -> Response {
    if call.version == Version::V1 { response::text("ok") } else { response::success(&"ok") }
}

/// Runs a pass over many services on a blocking thread, so that beats and pushes go on.
async fn scan<T: Send + 'static>(
    call: &Call,
    work: impl FnOnce(&Shared, &Caller) -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let shared = Arc::clone(&call.shared);
    let caller = call.caller.clone();
    call.shared.passes.run(move || work(&shared, &caller)).await?
}
