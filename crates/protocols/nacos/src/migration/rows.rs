//! Rows for the data of a source server. The leader's own decisions write them, into a state in memory. Knows no HTTP.

use frontend::{Import, ImportError, ImportedRows};
use node::{Context, NodeId, Protocol as _};
use prost::Message as _;
use registry::{Address, CheckKind, CreateService, Register, ServiceName, SetCluster};
use state::{Formats, RowNumbers, State, TableSpec};

use super::answers;
use crate::command::{Kind, Outcome, Policy, Publish, PutNamespace, Retention, Verdict, Write};
use crate::prepare::Nacos;
use crate::tables::SPECS;
use crate::tables::configs::{Author, Config, ConfigKey, Details, md5_of};
use crate::tables::namespaces::Description;

/// The client that `conclave why` names.
const CLIENT: &str = "conclave import nacos";

pub(super) struct Rows {
    pub(super) state: State,
    tables: Vec<TableSpec>,
    time_milliseconds: u64,
    namespaces: usize,
    configs: usize,
    services: usize,
    instances: usize,
    pub(super) notes: Vec<String>,
}

impl Rows {
    pub(super) fn new(time_milliseconds: u64) -> Rows {
        let tables = [(registry::SHARED.protocol)().tables(), &SPECS[..]].concat();
        let (mut state, notes) = (State::new(&tables), Vec::new());
        // The first formats with large rows.
        state.write_as(Formats::Third);
        Rows { state, tables, time_milliseconds, namespaces: 0, configs: 0, services: 0, instances: 0, notes }
    }

    pub(super) fn add_namespace(&mut self, namespace: answers::Namespace) -> Result<(), String> {
        let answers::Namespace { id, name, description } = namespace;
        let put = PutNamespace { id, description: Description { name, description }, max_namespaces: u64::MAX };
        self.namespaces += 1;
        self.decide(Kind::CreateNamespace(put))
    }

    pub(super) fn add_config(&mut self, key: &ConfigKey, source: answers::Config) -> Result<(), String> {
        if [&key.namespace, &key.group, &key.data_id].iter().any(|part| part.contains('\0')) {
            return Err("its name has a zero byte".to_owned());
        }
        let md5 = md5_of(&source.content);
        if key.data_id.starts_with("cipher-") && source.md5.is_some_and(|stored| stored != md5) {
            return Err(
                "the server decrypts its content. Import from a server without the encryption plugin".to_owned()
            );
        }
        let details = Details {
            kind: source.kind.filter(|kind| !kind.is_empty()).unwrap_or_else(|| "text".to_owned()),
            app_name: source.app_name.unwrap_or_default(),
            description: source.desc.unwrap_or_default(),
            config_tags: source.config_tags.unwrap_or_default(),
            usage: source.usage.unwrap_or_default(),
            effect: source.effect.unwrap_or_default(),
            schema: source.schema.unwrap_or_default(),
            encrypted_data_key: source.encrypted_data_key.unwrap_or_default(),
        };
        let author =
            Author { user: source.create_user.unwrap_or_default(), address: source.create_ip.unwrap_or_default() };
        let config = Config { content: source.content, md5, details, author, ..Config::default() };
        self.configs += 1;
        self.decide(Kind::Publish(Publish {
            writes: vec![Write { key: key.encode(), config, ..Write::default() }],
            policy: Policy::Overwrite.into(),
            retention: Retention { milliseconds: u64::MAX, versions: 1, bytes: 0 },
            max_variants: 0,
        }))
    }

    /// Of an ephemeral service, only the settings of an operator are copied: its clients register again.
    pub(super) fn add_service(
        &mut self,
        name: &ServiceName,
        source: answers::Service,
        mut instances: Vec<answers::Instance>,
    ) -> Result<(), String> {
        let answers::Service { ephemeral, protect_threshold, metadata, selector, cluster_map } = source;
        let is_empty = instances.is_empty();
        let disabled = instances.iter().filter(|instance| instance.ephemeral && !instance.enabled).count();
        if disabled > 0 {
            let name = name.to_string();
            self.notes.push(format!("service {name:?}: disabled ephemeral instances: {disabled}. Disable them again"));
        }
        instances.retain(|instance| !instance.ephemeral);
        let persistent = ephemeral.map_or(!instances.is_empty(), |ephemeral| !ephemeral);
        if !["", "none"].contains(&selector.kind.as_str()) {
            self.notes.push(format!("service {:?}: its selector is not copied", name.to_string()));
        }
        if !persistent && protect_threshold == 0.0 && metadata.is_empty() {
            if is_empty && ephemeral.is_none() {
                self.notes
                    .push(format!("service {:?} is not copied: it has no instance and no setting", name.to_string()));
            }
            return Ok(());
        }
        let (service, client, selector) = (name.clone(), CLIENT.to_owned(), String::new());
        self.change(CreateService { service, persistent, protect_threshold, metadata, selector, client })?;
        self.services += 1;
        for (cluster_name, cluster) in cluster_map {
            let cluster = self.cluster(name, cluster);
            self.change(SetCluster { service: name.clone(), name: cluster_name, cluster, client: CLIENT.to_owned() })?;
        }
        for answers::Instance { ip, port, cluster_name, weight, healthy, enabled, metadata, .. } in instances {
            let address = Address::new(&ip, port.into(), &cluster_name);
            let instance =
                registry::Instance { weight, healthy, enabled, metadata, ..registry::Instance::new(address) };
            self.change(Register { service: name.clone(), instance, timeouts: None, client: CLIENT.to_owned() })?;
            self.instances += 1;
        }
        Ok(())
    }

    fn cluster(&mut self, service: &ServiceName, source: answers::Cluster) -> registry::Cluster {
        let (port, checks_instance_port) = (source.check_port(), source.checks_instance_port());
        let checker = source.health_checker;
        let check = match checker.kind.to_uppercase().as_str() {
            "" | "TCP" => CheckKind::Tcp,
            "HTTP" => CheckKind::Http,
            "NONE" => CheckKind::None,
            other => {
                self.notes.push(format!("service {:?}: a TCP check replaces the check {other:?}", service.to_string()));
                CheckKind::Tcp
            }
        };
        registry::Cluster {
            check: check.into(),
            check_port: (!checks_instance_port).then_some(port),
            path: checker.path,
            headers: checker.headers,
            expected_status: checker.expected_response_code.unwrap_or(200),
            metadata: source.metadata,
            default_port: port,
        }
    }

    fn decide(&mut self, kind: Kind) -> Result<(), String> {
        let context = Context { random: 0, origin: NodeId(1), term: 1, expiry: None };
        let mut transaction = self.state.begin(self.time_milliseconds);
        let reply = Nacos.prepare(&context, &mut transaction, &kind.request());
        transaction.finish();
        match Outcome::decode(reply).expect("this program made the reply").verdict() {
            Verdict::Done => Ok(()),
            Verdict::TooLarge => Err(format!("it exceeds the limit of a row, {} bytes", self.state.max_row_bytes())),
            _ => Err("the server lists it twice".to_owned()),
        }
    }

    fn change(&mut self, action: impl Into<registry::Action>) -> Result<(), String> {
        registry::decide(&mut self.state, self.time_milliseconds, action).map_err(|refusal| refusal.to_string())
    }

    /// The rows for a backup, and a report.
    pub(super) fn finish(self, mut import: Import) -> Result<(ImportedRows, String), ImportError> {
        let Rows { state, tables, time_milliseconds, namespaces, configs, services, instances, notes } = self;
        assert_eq!(state.lease_count(), 0, "configured services and persistent instances have no lease");
        for table in tables {
            let mut rows = state.prefix(table.id, &[]);
            while let Some((key, row)) = rows.next() {
                let (created, modified, version) = (row.created(), row.modified(), row.version());
                import.put(
                    table.id,
                    key,
                    &[row.value()],
                    RowNumbers { created, modified, version, lease: row.lease() },
                )?;
            }
        }
        let mut report = format!(
            "{namespaces} namespaces, {configs} configurations, {services} services and {instances} persistent instances\n\
             note: users, roles, history, beta and tagged configurations are not copied. Ephemeral instances register again\n\
             note: the server still runs, and its later changes are missing\n"
        );
        report.extend(notes.iter().flat_map(|note| ["note: ", note, "\n"]));
        Ok((import.finish(state.revision(), time_milliseconds)?, report))
    }
}
