//! Fields of an instance's body: their names, their places and their values.
//!
//! A reader walks the body and asks [`Node::child`] for each name. It builds no tree, so unknown fields take no memory.

use std::collections::BTreeMap;

use registry::eureka::application_name;

use super::instance::action_type;
use super::{Change, DataCenter, DataCenterName, Error, Format, Instance, Lease, Limits, Port, Status, excerpt};

/// Stores the text of one field. The error tells which values the field takes.
type Setter = fn(&mut Draft, &str) -> Result<(), &'static str>;

/// A place in a body.
#[derive(Clone, Copy)]
pub(super) enum Node {
    Document,
    Instance,
    /// An object in JSON, and a number with an attribute in XML.
    Port {
        secure: bool,
    },
    DataCenter,
    Lease,
    Metadata(Owner),
    /// One entry of metadata. Its name is the key.
    Entry(Owner),
    Value(Setter),
    /// An unknown field, and all within it.
    Ignored,
}

/// The owner of metadata.
#[derive(Clone, Copy)]
pub(super) enum Owner {
    Instance,
    DataCenter,
}

impl Node {
    /// The place of the field `name` within this one.
    pub(super) fn child(self, name: &str) -> Node {
        match (self, name) {
            (Node::Document, "instance") => Node::Instance,
            (Node::Instance, "port") => Node::Port { secure: false },
            (Node::Instance, "securePort") => Node::Port { secure: true },
            (Node::Instance, "dataCenterInfo") => Node::DataCenter,
            (Node::Instance, "leaseInfo") => Node::Lease,
            (Node::Instance, "metadata") => Node::Metadata(Owner::Instance),
            (Node::Instance, _) => instance_field(name).map_or(Node::Ignored, Node::Value),
            (Node::Lease, _) => lease_field(name).map_or(Node::Ignored, Node::Value),
            (Node::Port { .. }, "$") => self,
            (Node::Port { secure: false }, "@enabled") => {
                Node::Value(|draft, text| put(&mut draft.instance.port.enabled, flag(text)))
            }
            (Node::Port { secure: true }, "@enabled") => {
                Node::Value(|draft, text| put(&mut draft.instance.secure_port.enabled, flag(text)))
            }
            (Node::DataCenter, "name") => Node::Value(Draft::set_data_center_name),
            (Node::DataCenter, "@class") => {
                Node::Value(|draft, text| put(&mut draft.amazon_class, text == DataCenterName::Amazon.class()))
            }
            (Node::DataCenter, "metadata") => Node::Metadata(Owner::DataCenter),
            (Node::Metadata(_), "@class") => Node::Ignored,
            (Node::Metadata(owner), _) => Node::Entry(owner),
            _ => Node::Ignored,
        }
    }

    /// Whether the place takes a text.
    pub(super) fn takes_text(self) -> bool {
        matches!(self, Node::Port { .. } | Node::Entry(_) | Node::Value(_))
    }

    /// Whether the place takes fields.
    pub(super) fn takes_fields(self) -> bool {
        !matches!(self, Node::Entry(_) | Node::Value(_))
    }

    /// The error for a value of the wrong kind in this place.
    pub(super) fn wrong_kind(self, name: &str) -> Error {
        let expected = if self.takes_fields() { "an object" } else { "a string, a number or a boolean" };
        Error::Field { name: excerpt(name), expected }
    }
}

fn instance_field(name: &str) -> Option<Setter> {
    let setter: Setter = match name {
        "instanceId" => |draft, text| keep(&mut draft.instance.instance_id, text),
        "hostName" => |draft, text| put(&mut draft.instance.host_name, text.to_owned()),
        "app" => |draft, text| put(&mut draft.instance.app, application_name(text)),
        "ipAddr" => |draft, text| put(&mut draft.instance.ip_address, text.to_owned()),
        "status" => |draft, text| put(&mut draft.instance.status, status(draft.format, text)),
        "overriddenStatus" | "overriddenstatus" => {
            |draft, text| put(&mut draft.instance.overridden_status, status(draft.format, text))
        }
        "countryId" => |draft, text| put_number(&mut draft.instance.country_id, text),
        // Both words stand for no value.
        "sid" => |draft, text| put(&mut draft.instance.sid, (!matches!(text, "na" | "unknown")).then(|| text.into())),
        "appGroupName" => |draft, text| match draft.format {
            Format::Json => keep(&mut draft.instance.app_group_name, &text.to_uppercase()),
            Format::Xml => keep(&mut draft.instance.app_group_name, text),
        },
        "homePageUrl" => |draft, text| keep(&mut draft.instance.home_page_url, text),
        "statusPageUrl" => |draft, text| keep(&mut draft.instance.status_page_url, text),
        "healthCheckUrl" => |draft, text| keep(&mut draft.instance.health_check_url, text),
        "secureHealthCheckUrl" => |draft, text| keep(&mut draft.instance.secure_health_check_url, text),
        "vipAddress" => |draft, text| keep(&mut draft.instance.vip_address, text),
        "secureVipAddress" => |draft, text| keep(&mut draft.instance.secure_vip_address, text),
        "asgName" => |draft, text| keep(&mut draft.instance.asg_name, text),
        "isCoordinatingDiscoveryServer" => |draft, text| put(&mut draft.instance.coordinating, flag(text)),
        "lastUpdatedTimestamp" => |draft, text| put_number(&mut draft.instance.updated_milliseconds, text),
        "lastDirtyTimestamp" => |draft, text| put(&mut draft.instance.dirty_milliseconds, number(text)?),
        "actionType" => |draft, text| {
            let change = [Change::Modified, Change::Deleted].into_iter().find(|&change| action_type(change) == text);
            put(&mut draft.instance.change, change.unwrap_or(Change::Added))
        },
        _ => return None,
    };
    Some(setter)
}

fn lease_field(name: &str) -> Option<Setter> {
    let setter: Setter = match name {
        "renewalIntervalInSecs" => |draft, text| {
            put(&mut draft.instance.lease.interval_seconds, seconds(text, Lease::default().interval_seconds)?)
        },
        "durationInSecs" => |draft, text| {
            put(&mut draft.instance.lease.duration_seconds, seconds(text, Lease::default().duration_seconds)?)
        },
        "registrationTimestamp" => |draft, text| put_number(&mut draft.instance.lease.registered_milliseconds, text),
        "lastRenewalTimestamp" => |draft, text| put_number(&mut draft.instance.lease.renewed_milliseconds, text),
        "evictionTimestamp" => |draft, text| put_number(&mut draft.instance.lease.evicted_milliseconds, text),
        "serviceUpTimestamp" => |draft, text| put_number(&mut draft.instance.lease.up_milliseconds, text),
        _ => return None,
    };
    Some(setter)
}

fn put<T>(field: &mut T, value: T) -> Result<(), &'static str> {
    *field = value;
    Ok(())
}

fn keep(field: &mut Option<String>, text: &str) -> Result<(), &'static str> {
    put(field, Some(text.to_owned()))
}

fn put_number<T: TryFrom<i64>>(field: &mut T, text: &str) -> Result<(), &'static str> {
    number(text)?.map_or(Ok(()), |value| put(field, value))
}

/// A number without its fraction. A blank text is an absent field.
fn number<T: TryFrom<i64>>(text: &str) -> Result<Option<T>, &'static str> {
    let text = text.trim_ascii();
    if text.is_empty() {
        return Ok(None);
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    match whole.parse::<i64>() {
        Ok(whole) if fraction.bytes().all(|byte| byte.is_ascii_digit()) => {
            T::try_from(whole).map(Some).map_err(|_| "an integer of 32 bits")
        }
        _ => Err("an integer"),
    }
}

/// A time of a lease. Zero and less stand for the default.
fn seconds(text: &str, default: u32) -> Result<u32, &'static str> {
    Ok(number::<i32>(text)?.filter(|&seconds| seconds > 0).map_or(default, i32::unsigned_abs))
}

fn flag(text: &str) -> bool {
    let text = text.trim_ascii();
    text.eq_ignore_ascii_case("true") || text == "1"
}

/// Eureka's server ignores the case of a status only in XML.
fn status(format: Format, text: &str) -> Status {
    let status = match format {
        Format::Json => Status::named(text),
        Format::Xml => Status::named(&text.to_ascii_uppercase()),
    };
    status.unwrap_or(Status::Unknown)
}

/// An instance while it is read.
pub(super) struct Draft {
    format: Format,
    limits: Limits,
    instance: Instance,
    has_instance: bool,
    has_data_center: bool,
    amazon_class: bool,
    data_center_name: Option<DataCenterName>,
    data_center_metadata: BTreeMap<String, String>,
}

impl Draft {
    pub(super) fn new(format: Format, limits: Limits) -> Draft {
        Draft {
            format,
            limits,
            instance: Instance::default(),
            has_instance: false,
            has_data_center: false,
            amazon_class: false,
            data_center_name: None,
            data_center_metadata: BTreeMap::new(),
        }
    }

    /// Notes the start of an object, array or element. The outermost one has the depth 1.
    pub(super) fn open(&mut self, node: Node, depth: usize) -> Result<(), Error> {
        self.has_instance |= matches!(node, Node::Instance);
        self.has_data_center |= matches!(node, Node::DataCenter);
        if depth > self.limits.depth { Err(Error::TooDeep(self.limits.depth)) } else { Ok(()) }
    }

    /// Stores the text of the field `name`, whose place is `node`.
    pub(super) fn set(&mut self, node: Node, name: &str, text: &str) -> Result<(), Error> {
        let outcome = match node {
            Node::Ignored => Ok(()),
            Node::Value(setter) => setter(self, text),
            Node::Port { secure } => put_number(&mut self.port(secure).number, text),
            Node::Entry(owner) => return self.insert(owner, name, text),
            _ => return Err(node.wrong_kind(name)),
        };
        outcome.map_err(|expected| Error::Field { name: excerpt(name), expected })
    }

    fn port(&mut self, secure: bool) -> &mut Port {
        if secure { &mut self.instance.secure_port } else { &mut self.instance.port }
    }

    fn insert(&mut self, owner: Owner, key: &str, value: &str) -> Result<(), Error> {
        let metadata = match owner {
            Owner::Instance => &mut self.instance.metadata,
            Owner::DataCenter => &mut self.data_center_metadata,
        };
        metadata.insert(key.to_owned(), value.to_owned());
        if self.instance.metadata.len() + self.data_center_metadata.len() > self.limits.metadata_entries {
            return Err(Error::TooManyEntries(self.limits.metadata_entries));
        }
        Ok(())
    }

    fn set_data_center_name(&mut self, text: &str) -> Result<(), &'static str> {
        let is_amazon = text.eq_ignore_ascii_case(DataCenterName::Amazon.name());
        let name = if is_amazon { Some(DataCenterName::Amazon) } else { DataCenterName::parse(text) };
        put(&mut self.data_center_name, Some(name.ok_or("MyOwn, Amazon or Netflix")?))
    }

    pub(super) fn finish(self) -> Result<Instance, Error> {
        if !self.has_instance {
            return Err(Error::NoInstance);
        }
        let mut instance = self.instance;
        if self.has_data_center {
            let name = if self.amazon_class { Some(DataCenterName::Amazon) } else { self.data_center_name };
            let name = name.ok_or(Error::Missing("dataCenterInfo Name"))?;
            let metadata = if name == DataCenterName::Amazon { self.data_center_metadata } else { BTreeMap::new() };
            instance.data_center = Some(DataCenter { name, metadata });
        }
        if self.format == Format::Json && instance.instance_id.is_none() {
            instance.instance_id = id_from_metadata(&instance);
        }
        Ok(instance)
    }
}

/// Old Spring clients send their ID as metadata. Spring's server puts the host's name before it.
fn id_from_metadata(instance: &Instance) -> Option<String> {
    let id = instance.metadata.get("instanceId").filter(|id| !id.trim().is_empty())?;
    Some(if id.starts_with(&instance.host_name) { id.clone() } else { format!("{}:{id}", instance.host_name) })
}
