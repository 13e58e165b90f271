//! An instance as Eureka's clients send and get it.

use std::collections::BTreeMap;

use registry::eureka::{Change, Port, Status};

/// The key of the machine's ID in the metadata of an Amazon data center.
pub(super) const AMAZON_ID: &str = "instance-id";

/// The value of the field `actionType`.
pub(super) fn action_type(change: Change) -> &'static str {
    match change {
        Change::Added => "ADDED",
        Change::Modified => "MODIFIED",
        Change::Deleted => "DELETED",
    }
}

/// The kind of a data center. Java clients cannot read a list that has any other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DataCenterName {
    #[default]
    MyOwn,
    Amazon,
    Netflix,
}

impl DataCenterName {
    pub(crate) const ALL: [DataCenterName; 3] =
        [DataCenterName::MyOwn, DataCenterName::Amazon, DataCenterName::Netflix];

    pub(crate) fn name(self) -> &'static str {
        match self {
            DataCenterName::MyOwn => "MyOwn",
            DataCenterName::Amazon => "Amazon",
            DataCenterName::Netflix => "Netflix",
        }
    }

    /// The kind with exactly this name.
    pub(crate) fn parse(word: &str) -> Option<DataCenterName> {
        DataCenterName::ALL.into_iter().find(|kind| kind.name() == word)
    }

    /// The class into which Java clients read the data center.
    pub(super) fn class(self) -> &'static str {
        match self {
            DataCenterName::Amazon => "com.netflix.appinfo.AmazonInfo",
            DataCenterName::MyOwn | DataCenterName::Netflix => "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo",
        }
    }
}

/// The field `dataCenterInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DataCenter {
    pub(crate) name: DataCenterName,
    /// Only an Amazon data center has entries.
    pub(crate) metadata: BTreeMap<String, String>,
}

/// The field `leaseInfo`. Times count from 1970, and 0 stands for never.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    /// The pause between two renewals.
    pub(crate) interval_seconds: u32,
    /// The life of the instance after a renewal.
    pub(crate) duration_seconds: u32,
    pub(crate) registered_milliseconds: i64,
    pub(crate) renewed_milliseconds: i64,
    pub(crate) evicted_milliseconds: i64,
    /// The time at which the status was first UP.
    pub(crate) up_milliseconds: i64,
}

impl Default for Lease {
    fn default() -> Lease {
        Lease {
            interval_seconds: 30,
            duration_seconds: 90,
            registered_milliseconds: 0,
            renewed_milliseconds: 0,
            evicted_milliseconds: 0,
            up_milliseconds: 0,
        }
    }
}

/// One instance of an application. An answer leaves out a field that is `None`, and has one that is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Instance {
    /// The field as it was sent. [`Instance::id`] is the identity.
    pub(crate) instance_id: Option<String>,
    pub(crate) host_name: String,
    /// The name of the application, in upper case.
    pub(crate) app: String,
    pub(crate) ip_address: String,
    pub(crate) status: Status,
    /// `Unknown` stands for no override.
    pub(crate) overridden_status: Status,
    pub(crate) port: Port,
    pub(crate) secure_port: Port,
    pub(crate) country_id: i32,
    pub(crate) data_center: Option<DataCenter>,
    pub(crate) lease: Lease,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) sid: Option<String>,
    pub(crate) app_group_name: Option<String>,
    pub(crate) home_page_url: Option<String>,
    pub(crate) status_page_url: Option<String>,
    pub(crate) health_check_url: Option<String>,
    pub(crate) secure_health_check_url: Option<String>,
    /// Virtual addresses, separated by commas.
    pub(crate) vip_address: Option<String>,
    pub(crate) secure_vip_address: Option<String>,
    pub(crate) asg_name: Option<String>,
    /// The field `isCoordinatingDiscoveryServer`.
    pub(crate) coordinating: bool,
    /// The time of the last change on the server.
    pub(crate) updated_milliseconds: i64,
    /// The time of the last change on the client, by the client's clock.
    pub(crate) dirty_milliseconds: Option<i64>,
    pub(crate) change: Change,
}

impl Default for Instance {
    fn default() -> Instance {
        Instance {
            instance_id: None,
            host_name: String::new(),
            app: String::new(),
            ip_address: String::new(),
            status: Status::Up,
            overridden_status: Status::Unknown,
            port: Port { number: 7001, enabled: true },
            secure_port: Port { number: 7002, enabled: false },
            country_id: 1,
            data_center: None,
            lease: Lease::default(),
            metadata: BTreeMap::new(),
            sid: None,
            app_group_name: None,
            home_page_url: None,
            status_page_url: None,
            health_check_url: None,
            secure_health_check_url: None,
            vip_address: None,
            secure_vip_address: None,
            asg_name: None,
            coordinating: false,
            updated_milliseconds: 0,
            dirty_milliseconds: None,
            change: Change::Added,
        }
    }
}

impl Instance {
    /// The identity within the application: `instanceId`, else the ID of an Amazon machine, else `hostName`.
    pub(crate) fn id(&self) -> &str {
        let machine = self.data_center.as_ref().and_then(|data_center| data_center.metadata.get(AMAZON_ID));
        [self.instance_id.as_ref(), machine].into_iter().flatten().find(|id| !id.is_empty()).unwrap_or(&self.host_name)
    }
}
