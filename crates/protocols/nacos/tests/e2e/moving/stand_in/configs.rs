//! Configurations of the stand-in, with their variants and history.

use std::collections::BTreeMap;

use md5::{Digest as _, Md5};
use serde_json::{Value, json};

use super::{Call, DATE, Headers, Reply, ok, page, pick};

/// The time before the first change. Each change takes a second.
const START_MILLISECONDS: u64 = 1_700_000_000_000;

#[derive(Default)]
pub(super) struct Configs {
    /// By namespace, group and data ID.
    all: BTreeMap<[String; 3], Config>,
    changes: u64,
}

#[derive(Default)]
struct Config {
    /// By their `grayName`, which is empty for the formal one.
    variants: BTreeMap<String, Value>,
    /// The oldest version is the first one, and has the ID 1.
    history: Vec<Value>,
}

fn key(call: &Call) -> [String; 3] {
    ["tenant", "group", "dataId"].map(|name| call.get(name).to_owned())
}

impl Configs {
    /// The formal variants of a namespace, or with `*` of all.
    pub(super) fn of(&self, namespace: &str) -> Vec<&Value> {
        let formal = self.all.values().filter_map(|config| config.variants.get(""));
        formal.filter(|config| namespace == "*" || config["tenant"] == namespace).collect()
    }

    fn tagged(&self, call: &Call) -> Option<&Value> {
        self.all.get(&key(call))?.variants.get(&format!("tag_{}", call.get("tag")))
    }

    pub(super) fn headers(&self, call: &Call) -> Headers {
        let Some(config) = self.tagged(call).filter(|_| call.route.starts_with("GET")) else { return Headers::new() };
        let fields = [("config-type", "type"), ("content-md5", "md5")];
        Headers::from(fields.map(|(name, field)| (name.to_owned(), config[field].as_str().unwrap().to_owned())))
    }

    /// The answer to a long poll: the listed configurations that have another MD5.
    fn changed(&self, list: &str) -> Option<String> {
        let mut changed = Vec::new();
        for line in list.split_terminator('\u{1}') {
            let mut fields = line.split('\u{2}');
            let data_id = fields.next()?;
            let group = fields.next()?;
            let md5 = fields.next()?;
            let namespace = fields.next().unwrap_or_default();
            let config = self.all.get(&[namespace, group, data_id].map(str::to_owned));
            if config.and_then(|config| config.variants.get("")?["md5"].as_str()).unwrap_or_default() != md5 {
                let separator = if namespace.is_empty() { "" } else { "%02" };
                changed.push(format!("{data_id}%02{group}{separator}{namespace}%01"));
            }
        }
        Some(if changed.is_empty() { String::new() } else { changed.concat() + "\n" })
    }

    pub(super) fn answer(&mut self, call: &Call, usual: Reply) -> Option<Reply> {
        let config = self.all.entry(key(call)).or_default();
        let optional = |item: Option<&Value>| (200, item.map(Value::to_string).unwrap_or_default());
        Some(match call.route.as_str() {
            "GET /v1/cs/configs" if call.get("show") == "all" => optional(config.variants.get("")),
            "GET /v1/cs/configs" if call.get("beta") == "true" => {
                let names = "id dataId group content md5 tenant appName betaIps";
                let beta = config
                    .variants
                    .get("beta")
                    .map(|beta| pick(beta, names, json!({"encryptedDataKey": null, "type": null})));
                ok(&json!({"code": 200, "message": "query beta ok", "data": beta}))
            }
            "GET /v1/cs/configs" if !call.get("tag").is_empty() => match self.tagged(call) {
                Some(tagged) => (200, tagged["content"].as_str()?.to_owned()),
                None => (404, "config data not exist\n".to_owned()),
            },
            "POST /v1/cs/configs/listener" => (200, self.changed(call.get("Listening-Configs"))?),
            "GET /v1/cs/history/configs" => {
                let listed = self.of(call.get("tenant")).into_iter().map(|config| {
                    let further = json!({"id": "0", "content": null, "md5": null, "encryptedDataKey": null,
                        "lastModified": config["modifyTime"]});
                    pick(config, "dataId group tenant appName type", further)
                });
                ok(&listed.collect::<Value>())
            }
            "GET /v1/cs/configs" if !call.get("search").is_empty() && call.get("dataId").is_empty() => {
                let further = json!({"md5": null, "encryptedDataKey": (call.get("search") == "blur").then_some("")});
                let listed = |config| pick(config, "id dataId group content tenant appName type", further.clone());
                page(call, self.of(call.get("tenant")).into_iter().map(listed).collect())
            }
            "GET /v1/cs/history" if call.get("search") == "accurate" => {
                let listed = |version: &Value| pick(&Value::Null, "md5 content encryptedDataKey", version.clone());
                page(call, config.history.iter().rev().map(listed).collect())
            }
            "GET /v1/cs/history" => optional(config.history.iter().find(|version| version["id"] == call.get("nid"))),
            "POST /v1/cs/configs" => {
                let expected = call.header("casmd5");
                if !expected.is_empty() && config.variants.get("").is_some_and(|formal| formal["md5"] != expected) {
                    return Some((500, "caused: Cas publish fail, server md5 may have changed.;".to_owned()));
                }
                self.changes += 1;
                config.publish(call, START_MILLISECONDS + 1000 * self.changes);
                usual
            }
            "DELETE /v1/cs/configs" => {
                if let Some(removed) = config.variants.remove("") {
                    config.add_version("D", "", &removed);
                }
                usual
            }
            _ => return None,
        })
    }
}

impl Config {
    fn publish(&mut self, call: &Call, time: u64) {
        let md5 = format!("{:032x}", u128::from_be_bytes(Md5::digest(call.get("content").as_bytes()).into()));
        let kind = call.parameters.get("type").map_or("text", String::as_str);
        let further = json!({"id": time.to_string(), "md5": md5, "encryptedDataKey": "", "appName": call.get("appName"),
            "type": kind, "createTime": time, "modifyTime": time, "createUser": "nacos", "createIp": "127.0.0.1",
            "tenant": call.get("tenant"), "configTags": call.parameters.get("config_tags")});
        let mut new = pick(&json!(call.parameters), "dataId group content desc use effect schema", further);
        let variant = match (call.header("betaips"), call.get("tag")) {
            ("", "") => String::new(),
            ("", tag) => format!("tag_{tag}"),
            (addresses, _) => {
                new["betaIps"] = json!(addresses);
                "beta".to_owned()
            }
        };
        match self.variants.insert(variant.clone(), new.clone()) {
            Some(replaced) => self.add_version("U", &variant, &replaced),
            None => self.add_version("I", &variant, &new),
        }
    }

    fn add_version(&mut self, operation: &str, variant: &str, config: &Value) {
        let id = (self.history.len() + 1).to_string();
        let kind = if variant.is_empty() { "formal" } else { "gray" };
        let further = json!({"id": id, "lastId": -1, "srcIp": "127.0.0.1", "srcUser": "nacos", "extInfo": "{}",
            "opType": format!("{operation:10}"), "publishType": kind, "grayName": variant,
            "createdTime": "2010-05-05T00:00:00.000+00:00", "lastModifiedTime": DATE});
        self.history.push(pick(config, "dataId group tenant appName md5 content encryptedDataKey", further));
    }
}
