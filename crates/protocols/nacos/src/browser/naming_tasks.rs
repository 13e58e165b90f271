//! Tasks of the console that edit a service or an instance: weight, protection threshold and metadata.
//!
//! The registry has no compare-and-set. So a run compares the preview's values with the newest state, and sends only what the user has changed.

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Difference, Input, InputKind, Notice, Preview, Scope, Sentence, Task,
    TaskKind, TaskRequest, TaskResult, newest_state,
};
use registry::{Address, Metadata, ServiceName};

use super::INSTANCES;
use super::naming::{authorize_write, json, no_instance, parse_address, parse_instance, parse_service};
use crate::serve::naming::{self, InstanceUpdate, ServiceOptions};
use crate::serve::{Caller, Shared};

pub(super) const EDIT_SERVICE: Task = Task {
    name: "edit_service",
    title: Text::new("Edit service", "编辑服务"),
    effect: Text::new("Sets the protection threshold and the metadata of the service.", "设置服务的保护阈值和元数据。"),
    scope: Scope::Item,
    kind: TaskKind::Change,
};

/// In a service's table of instances, its argument is the instance.
pub(super) const EDIT_INSTANCE: Task = Task {
    name: "edit_instance",
    title: Text::new("Edit instance", "编辑实例"),
    effect: Text::new(
        "The changed values win over those that the instance registers. Subscribers get them at once.",
        "修改后的值优先于实例注册时上报的值，订阅者会立即收到。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Change,
};

const WEIGHT: &str = "weight";
const THRESHOLD: &str = "protect_threshold";
const METADATA: &str = "metadata";
const METADATA_TITLE: Text = Text::new("Metadata", "元数据");

/// As indented JSON, metadata have up to this multiple of their bytes.
const JSON_FACTOR: usize = 16;

/// The present values of the subject of a task.
struct Present {
    service: ServiceName,
    subject: Subject,
    metadata: Metadata,
}

enum Subject {
    Service { threshold: f32, selector: String },
    Instance { address: Address, weight: f64, overridden: Metadata },
}

/// The change that the inputs ask for.
enum Edit {
    Service(ServiceOptions),
    Instance(Address, InstanceUpdate),
}

fn invalid(message: impl std::fmt::Display) -> BrowseError {
    BrowseError::new(BrowseErrorKind::Invalid, message)
}

impl Present {
    /// Checks the right to write first, so a refusal does not tell whether the subject exists.
    fn of(shared: &Shared, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<Present> {
        let (service, address) = match (collection == INSTANCES, request.task) {
            (true, task) if task == EDIT_INSTANCE.name => {
                parse_instance(caller, request.name()).map(|(service, address)| (service, Some(address)))?
            }
            (false, task) if task == EDIT_INSTANCE.name => {
                let address = str::from_utf8(&request.argument).ok().and_then(parse_address).ok_or_else(no_instance)?;
                (parse_service(request.name())?, Some(address))
            }
            (false, task) if task == EDIT_SERVICE.name => (parse_service(request.name())?, None),
            _ => return Err(BrowseError::not_found("task")),
        };
        authorize_write(shared, caller, &service)?;
        let (subject, metadata) = if let Some(address) = address {
            let instance = naming::instance(shared, caller, &service, &address)?.ok_or_else(no_instance)?.instance;
            let overridden = registry::overridden_metadata(&caller.member.view(), &service, &address);
            (Subject::Instance { address, weight: instance.weight, overridden }, instance.metadata)
        } else {
            let stored = naming::service(shared, caller, &service)?.ok_or_else(|| BrowseError::not_found("service"))?;
            (Subject::Service { threshold: stored.protect_threshold, selector: stored.selector }, stored.metadata)
        };
        Ok(Present { service, subject, metadata })
    }

    fn number(&self) -> String {
        match self.subject {
            Subject::Service { threshold, .. } => threshold.to_string(),
            Subject::Instance { weight, .. } => weight.to_string(),
        }
    }

    fn token(&self) -> Vec<u8> {
        [self.number().into_bytes(), json(&self.metadata)].concat()
    }

    /// The change and its preview, after the checks of the port.
    fn edit(&self, shared: &Shared, request: &TaskRequest) -> BrowseResult<(Edit, Preview)> {
        let limit = shared.settings.naming.metadata_bytes;
        let metadata = parse_metadata(request.text(METADATA), limit)?;

        let old = self.number();
        let mut preview = Preview { token: self.token(), ..Preview::default() };
        let has_new_metadata = metadata != self.metadata;
        if has_new_metadata {
            let old = json(&self.metadata);
            let new = json(&metadata);
            preview.differences.push(Difference { title: METADATA_TITLE.into(), old, new });
        }

        let edit = match &self.subject {
            Subject::Service { selector, .. } => {
                let new: f32 = parse_number(request, THRESHOLD)?;
                let options = ServiceOptions { protect_threshold: new, metadata, selector: selector.clone() };
                options.check(limit)?;
                preview.notices.extend((new.to_string() != old).then(|| {
                    let english = format!("The protection threshold changes from {old} to {new}.");
                    Notice::plain(Sentence::new(english, format!("保护阈值将从 {old} 改为 {new}。")))
                }));
                Edit::Service(options)
            }
            Subject::Instance { address, overridden, .. } => {
                let new = naming::weight(parse_number(request, WEIGHT)?)?;
                let weight = (new.to_string() != old).then_some(new);
                preview.notices.extend(weight.into_iter().flat_map(|new| weight_notices(&old, new)));
                if self.metadata.keys().any(|key| !metadata.contains_key(key)) {
                    preview.notices.push(Notice::plain(REMOVED_KEY));
                }
                let metadata =
                    if has_new_metadata { Some(new_override(&self.metadata, overridden, metadata)?) } else { None };
                metadata.iter().try_for_each(|metadata| naming::check_metadata(metadata, limit))?;
                Edit::Instance(address.clone(), InstanceUpdate { enabled: None, weight, metadata })
            }
        };

        if preview.notices.is_empty() && preview.differences.is_empty() {
            preview.refusal = Some(Text::new("Nothing is changed.", "没有任何修改。").into());
        }
        Ok((edit, preview))
    }
}

const REMOVED_KEY: Text = Text::new(
    "If the instance registers a removed key itself, that key returns to the registered value.",
    "若实例自身也注册了被删除的键，该键将恢复为注册时的值。",
);

fn weight_notices(old: &str, new: f64) -> impl Iterator<Item = Notice> + use<> {
    let change =
        Sentence::new(format!("The weight changes from {old} to {new}."), format!("权重将从 {old} 改为 {new}。"));
    let idle = Text::new("With the weight 0, the instance gets no calls.", "权重为 0 时，该实例不会收到任何调用。");
    [Notice::plain(change)].into_iter().chain((new <= 0.0).then(|| Notice::warning(idle)))
}

fn parse_number<T: std::str::FromStr>(request: &TaskRequest, input: &str) -> BrowseResult<T> {
    let text = request.text(input);
    text.trim().parse().map_err(|_| invalid(format_args!("invalid {input} {text:?}: use a number")))
}

/// The error quotes nothing, because metadata may hold secrets.
fn parse_metadata(text: &str, limit: usize) -> BrowseResult<Metadata> {
    if text.trim().is_empty() {
        return Ok(Metadata::new());
    }
    if text.len() > JSON_FACTOR.saturating_mul(limit) {
        return Err(invalid(format_args!(
            "metadata has {} bytes: the limit is nacos.metadata_bytes = {limit}",
            text.len()
        )));
    }
    serde_json::from_str(text).map_err(|error| {
        invalid(format_args!("invalid metadata in line {}: use a JSON object of strings", error.line()))
    })
}

/// The operator's metadata that turn `present` into `wanted`. Untouched keys of the registration stay out, so that the instance can still change them.
fn new_override(present: &Metadata, overridden: &Metadata, mut wanted: Metadata) -> BrowseResult<Metadata> {
    if let Some(key) = present.keys().find(|key| !wanted.contains_key(*key) && !overridden.contains_key(*key)) {
        return Err(invalid(format_args!(
            "cannot remove the key {key:?}, which the instance registers: change its value, or the application"
        )));
    }
    wanted.retain(|key, value| overridden.contains_key(key) || present.get(key) != Some(&*value));
    Ok(wanted)
}

pub(super) fn inputs(
    shared: &Shared,
    caller: &Caller,
    collection: &str,
    request: &TaskRequest,
) -> BrowseResult<Vec<Input>> {
    let present = Present::of(shared, caller, collection, request)?;
    let number = match present.subject {
        Subject::Service { .. } => {
            Input::new(THRESHOLD, Text::new("Protection threshold", "保护阈值"), InputKind::Line).hint(Text::new(
                "From 0 to 1. If at most this part of the instances is healthy, clients get all of them as healthy.",
                "取值 0 到 1。健康实例的占比不高于该值时，所有实例都会作为健康实例返回给客户端。",
            ))
        }
        Subject::Instance { .. } => Input::new(WEIGHT, Text::new("Weight", "权重"), InputKind::Line).hint(Text::new(
            "From 0 to 10000. Clients send calls to the instances in proportion to their weights.",
            "取值 0 到 10000。客户端按权重比例向各实例发送调用。",
        )),
    };
    let metadata = Input::new(METADATA, METADATA_TITLE, InputKind::Value(Some("json".to_owned())))
        .hint(Text::new("A JSON object of strings.", "值均为字符串的 JSON 对象。"))
        .initial(String::from_utf8_lossy(&json(&present.metadata)));
    Ok(vec![number.initial(present.number()).required(), metadata])
}

pub(super) fn preview(
    shared: &Shared,
    caller: &Caller,
    collection: &str,
    request: &TaskRequest,
) -> BrowseResult<Preview> {
    Ok(Present::of(shared, caller, collection, request)?.edit(shared, request)?.1)
}

pub(super) async fn run(
    shared: &Shared,
    caller: &Caller,
    collection: &str,
    request: &TaskRequest,
) -> BrowseResult<TaskResult> {
    newest_state(&caller.member).await?;
    let present = Present::of(shared, caller, collection, request)?;
    request.check_token(&present.token())?;
    match present.edit(shared, request)?.0 {
        Edit::Service(options) => naming::update_service(shared, caller, &present.service, options).await?,
        Edit::Instance(address, update) => {
            naming::patch_instance(shared, caller, &present.service, address, update).await?;
        }
    }
    Ok(TaskResult::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Metadata {
        parse_metadata(text, 1000).unwrap()
    }

    #[test]
    fn an_override_has_only_the_keys_that_an_operator_has_set() {
        let present = of(r#"{"version":"1","zone":"a","x":"1","y":"1"}"#);
        let overridden = of(r#"{"x":"1","y":"1"}"#);
        let wanted = of(r#"{"version":"1","zone":"b","x":"1","new":""}"#);
        assert_eq!(new_override(&present, &overridden, wanted), Ok(of(r#"{"zone":"b","x":"1","new":""}"#)));
        assert!(new_override(&present, &overridden, of(" ")).unwrap_err().message.contains("\"version\""));
    }

    #[test]
    fn bad_metadata_are_refused_without_a_quotation() {
        let deep = format!("{{\"a\":{}", "[".repeat(10_000));
        let large = format!("{{{}}}", " ".repeat(20_000));
        for text in ["secret", r#"["secret"]"#, r#""secret""#, r#"{"a":"secret",}"#, r#"{"a":1}"#, &deep, &large] {
            let error = parse_metadata(text, 1000).unwrap_err();
            assert!(error.kind == BrowseErrorKind::Invalid && !error.message.contains("secret"), "{error}");
        }
    }
}
