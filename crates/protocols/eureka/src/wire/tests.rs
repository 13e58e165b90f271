//! Tests of the readers and writers: known bodies, refusals, and random texts.

use std::collections::BTreeMap;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::{Just, Strategy, any, prop_assert, prop_assert_eq, prop_oneof, proptest};
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

use super::*;

const FORMATS: [Format; 2] = [Format::Json, Format::Xml];

const JSON: &str = concat!(
    r#"{"instance":{"instanceId":"h1:orders:8080","hostName":"h1","app":"ORDERS","ipAddr":"127.0.0.11","status":"UP","#,
    r#""overriddenStatus":"UNKNOWN","port":{"$":8080,"@enabled":"true"},"securePort":{"$":443,"@enabled":"false"},"#,
    r#""countryId":1,"dataCenterInfo":{"@class":"com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo","name":"MyOwn"},"#,
    r#""leaseInfo":{"renewalIntervalInSecs":30,"durationInSecs":90,"registrationTimestamp":1,"lastRenewalTimestamp":2,"#,
    r#""evictionTimestamp":0,"serviceUpTimestamp":3},"metadata":{"zone":"a"},"vipAddress":"orders","#,
    r#""secureVipAddress":"orders","isCoordinatingDiscoveryServer":"false","lastUpdatedTimestamp":"4","#,
    r#""lastDirtyTimestamp":"5","actionType":"ADDED"}}"#,
);

const XML: &str = concat!(
    "<instance><instanceId>h1:orders:8080</instanceId><hostName>h1</hostName><app>ORDERS</app><ipAddr>127.0.0.11</ipAddr>",
    r#"<status>UP</status><overriddenstatus>UNKNOWN</overriddenstatus><port enabled="true">8080</port>"#,
    r#"<securePort enabled="false">443</securePort><countryId>1</countryId>"#,
    r#"<dataCenterInfo class="com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo"><name>MyOwn</name></dataCenterInfo>"#,
    "<leaseInfo><renewalIntervalInSecs>30</renewalIntervalInSecs><durationInSecs>90</durationInSecs>",
    "<registrationTimestamp>1</registrationTimestamp><lastRenewalTimestamp>2</lastRenewalTimestamp>",
    "<evictionTimestamp>0</evictionTimestamp><serviceUpTimestamp>3</serviceUpTimestamp></leaseInfo>",
    "<metadata><zone>a</zone></metadata><vipAddress>orders</vipAddress><secureVipAddress>orders</secureVipAddress>",
    "<isCoordinatingDiscoveryServer>false</isCoordinatingDiscoveryServer><lastUpdatedTimestamp>4</lastUpdatedTimestamp>",
    "<lastDirtyTimestamp>5</lastDirtyTimestamp><actionType>ADDED</actionType></instance>",
);

fn read(format: Format, body: &str) -> Result<Instance, Error> {
    read_instance(format, body.as_bytes(), Limits::default())
}

fn json_with(fields: &str) -> Result<Instance, Error> {
    read(Format::Json, &format!(r#"{{"instance":{{{fields}}}}}"#))
}

fn xml_with(elements: &str) -> Result<Instance, Error> {
    read(Format::Xml, &format!("<instance>{elements}</instance>"))
}

fn written(format: Format, instance: &Instance) -> String {
    let mut out = Vec::new();
    write_instance(format, instance, &mut out);
    String::from_utf8(out).unwrap()
}

fn entries(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Registers the known instance as ORDERS, with these fields replaced.
fn registration(changes: &[(&str, Value)]) -> Result<Instance, Error> {
    let mut body: Value = serde_json::from_str(JSON).unwrap();
    for (name, value) in changes {
        body["instance"][*name] = value.clone();
    }
    read_registration(Format::Json, body.to_string().as_bytes(), "ORDERS", Limits::default())
}

#[test]
fn both_formats_have_eurekas_names_and_order() {
    let instance = read(Format::Json, JSON).unwrap();
    assert_eq!(read(Format::Xml, XML).unwrap(), instance);
    assert_eq!(written(Format::Json, &instance), JSON);
    assert_eq!(written(Format::Xml, &instance), XML);
}

#[test]
fn empty_metadata_has_a_class_that_is_no_entry() {
    let marks =
        [r#""metadata":{"@class":"java.util.Collections$EmptyMap"}"#, r#"class="java.util.Collections$EmptyMap">"#];
    for (format, mark) in FORMATS.into_iter().zip(marks) {
        let body = written(format, &Instance::default());
        assert!(body.contains(mark), "{body}");
        assert_eq!(read(format, &body).unwrap(), Instance::default());
    }
}

#[test]
fn absent_null_and_unknown_fields_leave_the_defaults() {
    let defaults = json_with("").unwrap();
    assert_eq!((defaults.status, defaults.dirty_milliseconds), (Status::Up, None));
    assert_eq!(defaults.port, Port { number: 7001, enabled: true });
    assert_eq!(defaults.secure_port, Port { number: 7002, enabled: false });
    assert_eq!((defaults.lease.interval_seconds, defaults.lease.duration_seconds), (30, 90));
    let fields = r#""status":null,"port":null,"metadata":null,"dataCenterInfo":null,"sid":"na","lastDirtyTimestamp":"",
        "leaseInfo":{"durationInSecs":0,"renewalIntervalInSecs":-1},"other":[1,{"app":"x"},[true,0.5]]"#;
    assert_eq!(json_with(fields).unwrap(), defaults);
    assert_eq!(xml_with("<other><app>x</app></other><leaseInfo/><metadata/><port/>").unwrap(), defaults);
}

#[test]
fn numbers_and_booleans_are_read_with_and_without_quotes() {
    let plain = r#""port":{"$":-1,"@enabled":false},"securePort":{"$":443,"@enabled":true},"lastDirtyTimestamp":7,
        "leaseInfo":{"durationInSecs":10.0},"overriddenStatus":"DOWN","isCoordinatingDiscoveryServer":true"#;
    let quoted = r#""port":{"$":"-1","@enabled":"false"},"securePort":{"$":"443","@enabled":"true"},
        "lastDirtyTimestamp":"7","leaseInfo":{"durationInSecs":"10"},"overriddenstatus":"DOWN",
        "isCoordinatingDiscoveryServer":"true""#;
    let expected = Instance {
        port: Port { number: -1, enabled: false },
        secure_port: Port { number: 443, enabled: true },
        dirty_milliseconds: Some(7),
        lease: Lease { duration_seconds: 10, ..Lease::default() },
        overridden_status: Status::Down,
        coordinating: true,
        ..Instance::default()
    };
    assert_eq!(json_with(plain).unwrap(), expected);
    assert_eq!(json_with(quoted).unwrap(), expected);
}

#[test]
fn metadata_keeps_the_spelling_of_numbers() {
    let instance = json_with(r#""metadata":{"version": 1.10 ,"id":123456789012345678901234,"on":true,"@class":"x"}"#);
    let expected = entries(&[("version", "1.10"), ("id", "123456789012345678901234"), ("on", "true")]);
    assert_eq!(instance.unwrap().metadata, expected);
}

#[test]
fn an_unknown_status_word_is_the_status_unknown() {
    assert_eq!(json_with(r#""status":"BUSY""#).unwrap().status, Status::Unknown);
    assert_eq!(json_with(r#""status":"down""#).unwrap().status, Status::Unknown);
    assert_eq!(xml_with("<status>BUSY</status>").unwrap().status, Status::Unknown);
    assert_eq!(xml_with("<status>down</status>").unwrap().status, Status::Down);
}

#[test]
fn a_registration_is_refused_with_eurekas_texts() {
    let refusal = |changes: &[(&str, Value)]| registration(changes).unwrap_err().to_string();
    assert_eq!(refusal(&[("instanceId", json!("")), ("hostName", Value::Null)]), "Missing instanceId");
    assert_eq!(refusal(&[("hostName", json!(""))]), "Missing hostname");
    assert_eq!(refusal(&[("ipAddr", Value::Null)]), "Missing ip address");
    assert_eq!(refusal(&[("app", json!(""))]), "Missing appName");
    assert_eq!(refusal(&[("app", json!("other"))]), "Mismatched appName, expecting ORDERS but was OTHER");
    assert_eq!(refusal(&[("dataCenterInfo", Value::Null)]), "Missing dataCenterInfo");
    assert_eq!(refusal(&[("dataCenterInfo", json!({}))]), "Missing dataCenterInfo Name");
    assert!(refusal(&[("dataCenterInfo", json!({"name": "Cellar"}))]).ends_with("must be MyOwn, Amazon or Netflix"));
    assert!(refusal(&[("app", json!("x".repeat(100_000)))]).len() < 400);
    assert_eq!(registration(&[("app", json!("orders"))]).unwrap().app, "ORDERS");
}

#[test]
fn the_id_falls_back_to_the_metadata_the_machine_and_the_host() {
    let id = |name, value| registration(&[("instanceId", Value::Null), (name, value)]).unwrap().id().to_owned();
    let machine = json!({"instance-id": "i-1"});
    assert_eq!(id("metadata", json!({"instanceId": "orders:1"})), "h1:orders:1");
    assert_eq!(id("metadata", json!({"instanceId": "h1:orders:1"})), "h1:orders:1");
    assert_eq!(id("dataCenterInfo", json!({"name": "Amazon", "metadata": machine})), "i-1");
    let own = json!({"@class": "com.netflix.appinfo.MyDataCenterInfo", "name": "MyOwn", "metadata": machine});
    assert_eq!(id("dataCenterInfo", own), "h1");
    let amazon = registration(&[("dataCenterInfo", json!({"@class": "com.netflix.appinfo.AmazonInfo"}))]).unwrap();
    assert_eq!(amazon.data_center.unwrap().metadata, entries(&[("instance-id", "h1:orders:8080")]));
}

#[test]
fn broken_bodies_are_refused() {
    for body in ["", "{", r#"{"instance":{"app":"\ud800"}}"#, "<instance/>"] {
        assert!(matches!(read(Format::Json, body), Err(Error::Syntax(_))), "{body}");
    }
    for body in ["<instance>", "<instance></app>", "<instance/><instance/>", "{}", "<instance>&#0;</instance>"] {
        assert!(matches!(read(Format::Xml, body), Err(Error::Syntax(_))), "{body}");
    }
    for (format, body) in [(Format::Json, "{}"), (Format::Json, "null"), (Format::Xml, ""), (Format::Xml, "<app/>")] {
        assert_eq!(read(format, body), Err(Error::NoInstance), "{body}");
    }
    let kinds = [r#""app":{}"#, r#""metadata":[]"#, r#""metadata":{"a":{}}"#, r#""leaseInfo":1"#];
    for fields in kinds.into_iter().chain([r#""port":{"$":"x"}"#, r#""countryId":2147483648"#]) {
        assert!(matches!(json_with(fields), Err(Error::Field { .. })), "{fields}");
    }
    assert!(matches!(xml_with("<metadata><a><b/></a></metadata>"), Err(Error::Field { .. })));
    assert!(matches!(
        read_instance(Format::Xml, b"<instance>\xff</instance>", Limits::default()),
        Err(Error::Syntax(_))
    ));
}

#[test]
fn entities_and_doctypes_are_refused() {
    for body in [
        r#"<!DOCTYPE instance [<!ENTITY a "aa"><!ENTITY b "&a;&a;">]><instance><app>&b;</app></instance>"#,
        r#"<!DOCTYPE instance SYSTEM "absent.dtd"><instance/>"#,
        "<instance><app>&a;</app></instance>",
        "<instance><other>&nbsp;</other></instance>",
    ] {
        assert_eq!(read(Format::Xml, body), Err(Error::Entities), "{body}");
    }
}

#[test]
fn deep_nesting_is_refused_at_the_limit() {
    let elements = |levels| xml_with(&("<a>".repeat(levels) + "<a/>" + &"</a>".repeat(levels)));
    let arrays = |levels| json_with(&format!(r#""a":{}{}"#, "[".repeat(levels), "]".repeat(levels)));
    assert_eq!(elements(14), Ok(Instance::default()));
    assert_eq!(arrays(14), Ok(Instance::default()));
    for levels in [15, 100_000] {
        assert_eq!(elements(levels), Err(Error::TooDeep(16)));
        assert_eq!(arrays(levels), Err(Error::TooDeep(16)));
    }
    // The readers stop at the limit: they never reach the broken rest.
    assert_eq!(read(Format::Xml, &("<a>".repeat(17) + "</b>")), Err(Error::TooDeep(16)));
    assert_eq!(read(Format::Json, &(r#"{"a":"#.repeat(17) + "?")), Err(Error::TooDeep(16)));
}

#[test]
fn metadata_entries_have_a_limit() {
    let instance = Instance { metadata: entries(&[("a", ""), ("b", ""), ("c", "")]), ..Instance::default() };
    for format in FORMATS {
        let body = written(format, &instance);
        let with = |metadata_entries| read_instance(format, body.as_bytes(), Limits { metadata_entries, depth: 4 });
        assert_eq!(with(3).unwrap(), instance);
        assert_eq!(with(2), Err(Error::TooManyEntries(2)));
    }
}

#[test]
fn xml_is_read_with_declarations_comments_references_and_indentation() {
    let body = "\u{feff}<?xml version=\"1.0\"?>\n<instance>\n  <!-- c -->\n  <port enabled='false'> 80 </port>\n  <metadata>\n    \
        <a_b> x<!-- c -->&lt;&#65;&#x42;<![CDATA[<&>]]>\r\n</a_b>\n  </metadata>\n</instance>\n";
    let instance = read(Format::Xml, body).unwrap();
    assert_eq!(instance.port, Port { number: 80, enabled: false });
    assert_eq!(instance.metadata, entries(&[("a_b", " x<AB<&>\n")]));
}

#[test]
fn metadata_keys_are_escaped_in_xml() {
    for (key, name) in [
        ("management.port", "management.port"),
        ("a_b$c", "a__b_-c"),
        ("prometheus.io/path", "prometheus.io_.002fpath"),
        ("1st key", "_.0031st_.0020key"),
        ("a:b", "a_.003ab"),
        ("_.002f", "__.002f"),
        ("größe-区域", "größe-区域"),
        ("\u{b7}\u{b7}€", "_.00b7\u{b7}_.20ac"),
        ("😀", "_.d83d_.de00"),
        ("", "_"),
    ] {
        assert_eq!(names::encode(key), name);
        assert_eq!(names::decode(name), key);
    }
    for name in ["a_", "a_.12", "a_.d83d", "a_.ééé"] {
        assert_eq!(names::decode(name), name);
    }
}

#[test]
fn xml_replaces_only_the_characters_that_it_cannot_hold() {
    let instance =
        Instance { metadata: entries(&[("a", "\0\x01\u{ffff}\t\n\r]]>&\"'\u{ff21}")]), ..Instance::default() };
    let body = written(Format::Xml, &instance);
    assert!(body.contains("<a>\u{fffd}\u{fffd}\u{fffd}\t\n&#xd;]]&gt;&amp;&quot;&apos;\u{ff21}</a>"), "{body}");
    assert_eq!(read(Format::Json, &written(Format::Json, &instance)).unwrap(), instance);
}

/// An application that has the known instance `count` times.
fn write_application(format: Format, name: &str, count: usize, out: &mut Vec<u8>) {
    let mut instance = Vec::new();
    write_listed_instance(format, &read(Format::Json, JSON).unwrap(), &mut instance);
    write_application_head(format, name, out);
    out.extend(vec![instance; count].join(separator(format)));
    out.extend_from_slice(application_tail(format));
}

fn list(format: Format, applications: &[(&str, usize)]) -> String {
    let mut out = Vec::new();
    write_list_head(format, 7, "UP_3_", &mut out);
    for (place, &(name, count)) in applications.iter().enumerate() {
        if place > 0 {
            out.extend_from_slice(separator(format));
        }
        write_application(format, name, count, &mut out);
    }
    out.extend_from_slice(list_tail(format));
    String::from_utf8(out).unwrap()
}

#[test]
fn parts_join_into_lists_whose_items_are_always_arrays() {
    let parsed = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    let one = &parsed(JSON)["instance"];
    let document =
        |items| json!({"applications": {"versions__delta": "7", "apps__hashcode": "UP_3_", "application": items}});
    let applications = [("A\"&", 1), ("B", 2)];
    let items = json!([{"name": "A\"&", "instance": [one]}, {"name": "B", "instance": [one, one]}]);
    assert_eq!(parsed(&list(Format::Json, &applications)), document(items));
    assert_eq!(parsed(&list(Format::Json, &[])), document(json!([])));
    let expected = format!(
        "<applications><versions__delta>7</versions__delta><apps__hashcode>UP_3_</apps__hashcode>\
        <application><name>A&quot;&amp;</name>{XML}</application>\
        <application><name>B</name>{XML}{XML}</application></applications>"
    );
    assert_eq!(list(Format::Xml, &applications), expected);

    let (head, tail) = application_frame(Format::Json);
    let mut out = head.to_vec();
    write_application(Format::Json, "A", 1, &mut out);
    out.extend_from_slice(tail);
    assert_eq!(parsed(str::from_utf8(&out).unwrap()), json!({"application": {"name": "A", "instance": [one]}}));
}

#[test]
fn the_hash_has_the_present_statuses_in_alphabetical_order() {
    assert_eq!(hash(&[0; 5]), "");
    assert_eq!(hash(&[1, 0, 0, 0, 16]), "DOWN_1_UP_16_");
    assert_eq!(hash(&[1, 2, 3, 4, 5]), "DOWN_1_OUT_OF_SERVICE_2_STARTING_3_UNKNOWN_4_UP_5_");
}

#[test]
fn headers_choose_the_format() {
    assert_eq!(Format::of_accept(b"application/json, application/*+json"), Format::Json);
    assert_eq!(Format::of_accept(b"*/*"), Format::Xml);
    assert_eq!(Format::of_accept(b""), Format::Xml);
    assert_eq!(Format::of_content_type(b"Application/JSON ; charset=UTF-8"), Some(Format::Json));
    assert_eq!(Format::of_content_type(b"application/xml"), Some(Format::Xml));
    assert_eq!(Format::of_content_type(b"text/plain; kind=application/json"), None);
}

/// Any text, with many pieces that mean something in one of the formats.
fn any_text() -> impl Strategy<Value = String> {
    let pieces =
        vec!["<", "&", "&amp;", "]]>", "\"", "\\", "{", "\r\n", " ", "_", "_.0041", "$", ":", "\u{ffff}", "\u{85}"];
    vec(prop_oneof![any::<char>().prop_map(String::from), select(pieces).prop_map(String::from)], 0..6)
        .prop_map(|pieces| pieces.concat())
}

/// The text as a client gets it in XML.
fn in_xml(text: &str) -> String {
    let is_legal = |character| matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    text.chars().map(|character| if is_legal(character) { character } else { '\u{fffd}' }).collect()
}

/// An instance that both formats hold exactly.
pub(crate) fn any_instance() -> impl Strategy<Value = Instance> {
    let text = || any_text().prop_map(|text| in_xml(&text));
    let metadata = || btree_map(any_text(), text(), 0..4);
    let data_center = prop_oneof![
        Just(DataCenter::default()),
        Just(DataCenter { name: DataCenterName::Netflix, metadata: BTreeMap::new() }),
        metadata().prop_map(|metadata| DataCenter { name: DataCenterName::Amazon, metadata }),
    ];
    let statuses =
        (vec(select(Status::ALL.to_vec()), 2), select(vec![Change::Added, Change::Modified, Change::Deleted]));
    let numbers =
        (any::<[i32; 3]>(), any::<[bool; 3]>(), any::<[i64; 5]>(), any::<Option<i64>>(), vec(1..100_000_u32, 2));
    (vec(text(), 2), vec(option::of(text()), 10), metadata(), data_center, statuses, numbers).prop_map(
        |(texts, optional, metadata, data_center, (statuses, change), (numbers, flags, times, dirty, seconds))| {
            Instance {
                instance_id: optional[0].clone(),
                host_name: texts[0].clone(),
                app: "ORDERS".to_owned(),
                ip_address: texts[1].clone(),
                status: statuses[0],
                overridden_status: statuses[1],
                port: Port { number: numbers[0], enabled: flags[0] },
                secure_port: Port { number: numbers[1], enabled: flags[1] },
                country_id: numbers[2],
                data_center: Some(data_center),
                lease: Lease {
                    interval_seconds: seconds[0],
                    duration_seconds: seconds[1],
                    registered_milliseconds: times[0],
                    renewed_milliseconds: times[1],
                    evicted_milliseconds: times[2],
                    up_milliseconds: times[3],
                },
                metadata,
                sid: optional[1].as_ref().map(|text| format!("sid {text}")),
                app_group_name: optional[2].as_ref().map(|text| format!("GROUP {}", text.len())),
                home_page_url: optional[3].clone(),
                status_page_url: optional[4].clone(),
                health_check_url: optional[5].clone(),
                secure_health_check_url: optional[6].clone(),
                vip_address: optional[7].clone(),
                secure_vip_address: optional[8].clone(),
                asg_name: optional[9].clone(),
                coordinating: flags[2],
                updated_milliseconds: times[4],
                dirty_milliseconds: dirty,
                change,
            }
        },
    )
}

/// The same cases in each run. `PROPTEST_RNG_SEED` chooses others.
pub(crate) fn seeded() -> Config {
    Config { rng_seed: RngSeed::Fixed(8761), ..Config::default() }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn any_instance_is_read_as_it_was_written(instance in any_instance()) {
        for format in FORMATS {
            prop_assert_eq!(read(format, &written(format, &instance)), Ok(instance.clone()));
        }
    }

    #[test]
    fn any_text_in_metadata_stays_text(key in any_text(), value in any_text()) {
        let instance = Instance { metadata: entries(&[(&key, &value)]), ..Instance::default() };
        let document: Value = serde_json::from_str(&written(Format::Json, &instance)).unwrap();
        prop_assert_eq!(&document["instance"]["metadata"], &serde_json::to_value(&instance.metadata).unwrap());

        let body = written(Format::Xml, &instance);
        let harmless = written(Format::Xml, &Instance { metadata: entries(&[("a", "b")]), ..Instance::default() });
        let markup = |body: &str| body.matches(['<', '>', '"']).count();
        prop_assert_eq!(markup(&body), markup(&harmless));
        prop_assert_eq!(&in_xml(&body), &body);
        prop_assert_eq!(read(Format::Xml, &body).unwrap().metadata, entries(&[(&key, &in_xml(&value))]));
    }

    #[test]
    fn a_damaged_body_is_refused_or_gives_an_instance_that_can_be_listed(
        edits in vec((any::<Index>(), 0..4_usize, any_text()), 1..4),
    ) {
        for (format, body) in FORMATS.into_iter().zip([JSON, XML]) {
            let mut body = body.as_bytes().to_vec();
            for (place, length, text) in &edits {
                let start = place.index(body.len());
                let end = body.len().min(start + length);
                body = [&body[..start], text.as_bytes(), &body[end..]].concat();
            }
            if let Ok(instance) = read_registration(format, &body, "ORDERS", Limits::default()) {
                prop_assert!(FORMATS.into_iter().all(|format| read(format, &written(format, &instance)).is_ok()));
            }
        }
    }
}
