//! Writers of instances, applications and the parts of a list, with the fields in the order of Eureka's server.
//!
//! A list is its head, its applications with a separator between them, and its tail. An application's bytes depend on
//! nothing around it, so a cache can keep them.

use std::collections::BTreeMap;

use super::instance::action_type;
use super::json::Json;
use super::xml::Xml;
use super::{DataCenterName, Format, Instance, Port, Status};

/// The class by which Eureka's server marks empty metadata.
const EMPTY_MAP: &str = "java.util.Collections$EmptyMap";

/// The notation of fields in one format. Names and classes are constants that need no escape.
pub(super) trait Syntax {
    /// The one name that differs between the formats.
    const OVERRIDDEN_STATUS: &'static str;

    /// Begins a field that holds fields, with the name of a Java class.
    fn open(&mut self, name: &str, class: Option<&str>);
    fn close(&mut self, name: &str);
    fn text(&mut self, name: &str, value: &str);
    fn number(&mut self, name: &str, value: i64);
    /// Writes a number that is a string in JSON.
    fn quoted_number(&mut self, name: &str, value: i64);
    fn port(&mut self, name: &str, port: Port);
    /// Writes an entry of metadata, whose key is any text.
    fn entry(&mut self, key: &str, value: &str);

    fn optional(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.text(name, value);
        }
    }

    fn metadata(&mut self, entries: &BTreeMap<String, String>) {
        self.open("metadata", entries.is_empty().then_some(EMPTY_MAP));
        for (key, value) in entries {
            self.entry(key, value);
        }
        self.close("metadata");
    }
}

/// Appends the digits of a number. JSON's writer is several times as fast as `write!`.
pub(super) fn push_number(out: &mut Vec<u8>, value: i64) {
    serde_json::to_writer(out, &value).expect("a vector takes any number");
}

fn fields<S: Syntax>(out: &mut S, instance: &Instance) {
    out.optional("instanceId", instance.instance_id.as_deref());
    out.text("hostName", &instance.host_name);
    out.text("app", &instance.app);
    out.text("ipAddr", &instance.ip_address);
    out.optional("sid", instance.sid.as_deref());
    out.text("status", instance.status.name());
    out.text(S::OVERRIDDEN_STATUS, instance.overridden_status.name());
    out.port("port", instance.port);
    out.port("securePort", instance.secure_port);
    out.number("countryId", instance.country_id.into());

    if let Some(data_center) = &instance.data_center {
        out.open("dataCenterInfo", Some(data_center.name.class()));
        out.text("name", data_center.name.name());
        if data_center.name == DataCenterName::Amazon {
            out.metadata(&data_center.metadata);
        }
        out.close("dataCenterInfo");
    }

    let lease = &instance.lease;
    out.open("leaseInfo", None);
    out.number("renewalIntervalInSecs", lease.interval_seconds.into());
    out.number("durationInSecs", lease.duration_seconds.into());
    out.number("registrationTimestamp", lease.registered_milliseconds);
    out.number("lastRenewalTimestamp", lease.renewed_milliseconds);
    out.number("evictionTimestamp", lease.evicted_milliseconds);
    out.number("serviceUpTimestamp", lease.up_milliseconds);
    out.close("leaseInfo");

    out.metadata(&instance.metadata);
    out.optional("appGroupName", instance.app_group_name.as_deref());
    out.optional("homePageUrl", instance.home_page_url.as_deref());
    out.optional("statusPageUrl", instance.status_page_url.as_deref());
    out.optional("healthCheckUrl", instance.health_check_url.as_deref());
    out.optional("secureHealthCheckUrl", instance.secure_health_check_url.as_deref());
    out.optional("vipAddress", instance.vip_address.as_deref());
    out.optional("secureVipAddress", instance.secure_vip_address.as_deref());

    out.text("isCoordinatingDiscoveryServer", if instance.coordinating { "true" } else { "false" });
    out.quoted_number("lastUpdatedTimestamp", instance.updated_milliseconds);
    if let Some(dirty_milliseconds) = instance.dirty_milliseconds {
        out.quoted_number("lastDirtyTimestamp", dirty_milliseconds);
    }
    out.text("actionType", action_type(instance.change));
    out.optional("asgName", instance.asg_name.as_deref());
}

fn named_instance(out: &mut impl Syntax, instance: &Instance) {
    out.open("instance", None);
    fields(out, instance);
    out.close("instance");
}

/// Appends the whole answer for one instance.
pub(crate) fn write_instance(format: Format, instance: &Instance, out: &mut Vec<u8>) {
    match format {
        Format::Json => {
            out.push(b'{');
            named_instance(&mut Json(out), instance);
            out.push(b'}');
        }
        Format::Xml => named_instance(&mut Xml(out), instance),
    }
}

/// Appends the bytes of an application before its first instance. It is a part of a list or of [`application_frame`].
pub(crate) fn write_application_head(format: Format, name: &str, out: &mut Vec<u8>) {
    match format {
        Format::Json => {
            out.push(b'{');
            Json(out).text("name", name);
            out.extend_from_slice(b",\"instance\":[");
        }
        Format::Xml => {
            Xml(out).open("application", None);
            Xml(out).text("name", name);
        }
    }
}

/// Appends one instance of an application.
pub(crate) fn write_listed_instance(format: Format, instance: &Instance, out: &mut Vec<u8>) {
    match format {
        Format::Json => {
            out.push(b'{');
            fields(&mut Json(out), instance);
            out.push(b'}');
        }
        Format::Xml => named_instance(&mut Xml(out), instance),
    }
}

/// The bytes of an application after its last instance.
pub(crate) fn application_tail(format: Format) -> &'static [u8] {
    match format {
        Format::Json => b"]}",
        Format::Xml => b"</application>",
    }
}

/// The bytes before and after an application that is the whole answer.
pub(crate) fn application_frame(format: Format) -> (&'static [u8], &'static [u8]) {
    match format {
        Format::Json => (b"{\"application\":", b"}"),
        Format::Xml => (b"", b""),
    }
}

/// Appends the bytes of a list before its first application.
pub(crate) fn write_list_head(format: Format, version: i64, hash: &str, out: &mut Vec<u8>) {
    fn head(out: &mut impl Syntax, version: i64, hash: &str) {
        out.open("applications", None);
        out.quoted_number("versions__delta", version);
        out.text("apps__hashcode", hash);
    }
    match format {
        Format::Json => {
            out.push(b'{');
            head(&mut Json(out), version, hash);
            out.extend_from_slice(b",\"application\":[");
        }
        Format::Xml => head(&mut Xml(out), version, hash),
    }
}

/// The bytes between two applications of a list, and between two instances of an application.
pub(crate) fn separator(format: Format) -> &'static [u8] {
    match format {
        Format::Json => b",",
        Format::Xml => b"",
    }
}

/// The bytes of a list after its last application.
pub(crate) fn list_tail(format: Format) -> &'static [u8] {
    match format {
        Format::Json => b"]}}",
        Format::Xml => b"</applications>",
    }
}

/// The hash of a list, such as `DOWN_1_UP_16_`. `counts` has the numbers of instances in the order of [`Status::ALL`].
pub(crate) fn hash(counts: &[u64; 5]) -> String {
    let present = Status::ALL.iter().zip(counts).filter(|&(_, &count)| count > 0);
    present.map(|(status, count)| format!("{}_{count}_", status.name())).collect()
}
