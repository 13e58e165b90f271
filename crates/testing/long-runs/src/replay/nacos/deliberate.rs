//! The differences to the real server that are intended, each with the reason why it hurts no client. `docs/reference/nacos.md` has them too.

use anyhow::Context as _;
use serde_json::{Value, json};

/// Fields that any object may have beyond the recorded ones. The recordings leave out `requestId`, and clients 3.x read `allIps`.
pub(crate) const ADDED_FIELDS: [&str; 2] = ["requestId", "allIps"];

/// The name of an exchange, and the values that replace its recorded ones, by their JSON pointers. `None` removes a value.
type Replacement = (&'static str, Vec<(&'static str, Option<Value>)>);

fn replacements() -> Vec<Replacement> {
    let one = |name, pointer, value: Value| (name, vec![(pointer, Some(value))]);
    let refusal =
        |name, status: u16, body: &str| (name, vec![("/status", Some(json!(status))), ("/body", Some(json!(body)))]);
    let instance_id = json!("10.0.0.1#80#DEFAULT#<str>");
    vec![
        // Clients fail a publication after each of these statuses. After 500, the Java client first tries all other servers.
        refusal("v1 config: casMd5 wrong", 409, "Cas publish fail, server md5 may have changed."),
        refusal("v1 config: publish without dataId", 400, "Param 'dataId' is required."),
        one("v2 config: casMd5 wrong", "/status", json!(409)),
        // The recorded body is plain text too, with a line break at its end. Clients go by the status.
        (
            "v1 config: bad dataId",
            vec![
                ("/type", Some(json!("text/plain;charset=UTF-8"))),
                ("/body", Some(json!("Param 'dataId' is illegal, illegal characters should not appear in the param."))),
            ],
        ),
        // The recorded body is JSON without a type.
        one("v2 config: get absent", "/type", json!("application/json")),
        // The end of a beta variant has no author either, and all other versions show that as `null`.
        one("v1 history: list", "/body/pageItems/0/srcUser", Value::Null),
        // Consoles offer the listed checks, and this one is not supported.
        ("v1 health: checkers", vec![("/body/MYSQL", None)]),
        // The other APIs send this ID, so the type of an instance has the field in all clients.
        one("v2 naming: list", "/body/data/hosts/0/instanceId", instance_id.clone()),
        one("v2 naming: get", "/body/data/instanceId", instance_id),
        // The cause follows the recorded text. Clients go by `errorCode`.
        one(
            "before set-up: a query is refused, so that the client connects anew",
            "/body/message",
            json!("Connection is unregistered.<str>"),
        ),
        one("unknown request", "/body/message", json!("RequestHandler Not Found<str>")),
        // Clients 3.x use these features only after this announcement, and older clients skip unknown abilities.
        (
            "set-up: abilities",
            vec![("/body/abilityTable/fuzzyWatch", Some(json!(true))), ("/body/abilityTable/lock", Some(json!(true)))],
        ),
    ]
}

/// Puts the intended values into a recorded exchange, so that they are compared as strictly as the others. Says whether it has any.
pub(crate) fn apply(case: &mut Value) -> anyhow::Result<bool> {
    let Some((name, values)) = replacements().into_iter().find(|(name, _)| case["name"] == *name) else {
        return Ok(false);
    };
    for (pointer, value) in values {
        let (parent, field) = pointer.rsplit_once('/').unwrap_or_default();
        let fields = case.pointer_mut(parent).and_then(Value::as_object_mut);
        let fields = fields.with_context(|| format!("the exchange {name:?} has no object at {parent}"))?;
        match value {
            Some(value) => fields.insert(field.to_owned(), value),
            None => fields.remove(field),
        };
    }
    Ok(true)
}
