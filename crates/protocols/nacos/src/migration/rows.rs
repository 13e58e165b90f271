//! Rows for the data of a source server. The leader's own decisions write them, into a state in memory.

use frontend::{Import, ImportError, ImportedRows};
use node::{Context, NodeId, Protocol as _};
use prost::Message as _;
use registry::ServiceName;
use state::{MAX_ROW_BYTES, RowNumbers, State, TableSpec};

use super::answers;
use super::convert::{self, Findings, WriteLimits};
use crate::command::{Kind, Outcome, Policy, Publish, Retention, Verdict, Write};
use crate::prepare::Nacos;
use crate::prepare::moving::{AddVersion, Change, PutAccount};
use crate::serve::config::retention;
use crate::settings::Settings;
use crate::tables::accounts;
use crate::tables::configs::{Config, ConfigKey, Variant};
use crate::tables::{CONFIGS, HISTORY, NAMESPACES, SPECS, VARIANTS};

pub(super) struct Rows {
    pub(super) state: State,
    tables: Vec<TableSpec>,
    time_milliseconds: u64,
    /// The limits of the members.
    pub(super) settings: Settings,
    pub(super) limits: WriteLimits,
    /// Whether a content above the limits is written with a remark. The members may have higher limits.
    pub(super) keeps_large: bool,
    /// The number of tagged variants.
    tagged: usize,
    pub(super) findings: Findings,
    /// Whether the server refuses applications without a login.
    pub(super) demands_login: bool,
}

impl Rows {
    pub(super) fn new(time_milliseconds: u64, settings: Settings) -> Rows {
        let tables = [(registry::SHARED.protocol)().tables(), &SPECS[..]].concat();
        let state = State::new(&tables);
        Rows {
            state,
            tables,
            time_milliseconds,
            settings,
            limits: WriteLimits::default(),
            keeps_large: false,
            tagged: 0,
            findings: Findings::default(),
            demands_login: false,
        }
    }

    pub(super) fn add_namespace(&mut self, source: answers::Namespace) {
        let subject = format!("namespace/{}", source.id);
        if let Some(put) = self.findings.take(&subject, convert::namespace(source, &self.settings.config)) {
            self.decide(&subject, Kind::CreateNamespace(put));
        }
    }

    /// The row for a variant, or `None` after a refusal.
    pub(super) fn checked(&mut self, key: &ConfigKey, variant: &Variant, source: answers::Config) -> Option<Config> {
        let subject = convert::variant_subject(key, variant);
        let config = self.findings.take(&subject, convert::config(key, variant, source, &self.settings.config))?;
        match self.limits.check(&config) {
            Err(cause) if self.keeps_large => self.note(format!("{subject:?} is copied, but {cause}")),
            checked => self.findings.take(&subject, checked)?,
        }
        Some(config)
    }

    pub(super) fn add_config(&mut self, key: &ConfigKey, variant: &Variant, source: answers::Config) {
        let Some(config) = self.checked(key, variant, source) else { return };
        let subject = convert::variant_subject(key, variant);
        let settings = self.settings.config;
        let bytes = config.content.len();
        let limit = settings.max_content_bytes;
        if bytes > limit {
            self.findings.notes.push(format!(
                "{subject:?} has {bytes} bytes: raise nacos.max_content_bytes = {limit}, or it cannot be published again"
            ));
        }
        let publish = Publish {
            writes: vec![Write { key: key.encode(), config, keeps_times: true, ..Write::default() }],
            policy: Policy::Overwrite.into(),
            retention: self.retention(),
            max_variants: settings.max_variants as u64,
        };
        self.decide(&subject, Kind::Publish(publish));
        self.tagged += usize::from(matches!(variant, Variant::Tag(_)) && !self.findings.refused.contains_key(&subject));
    }

    pub(super) fn add_version(&mut self, key: &ConfigKey, source: answers::Config) {
        match convert::version(key, source, &self.settings.config)
            .filter(|version| version.encoded_len() <= self.limits.room_bytes())
        {
            Some(version) => {
                let add = AddVersion { key: key.encode(), version, retention: self.retention() };
                self.decide(&key.subject(), Change::AddVersion(Box::new(add)).unguarded());
            }
            None => self.note(format!("{:?}: some versions are not copied", key.subject())),
        }
    }

    pub(super) fn add_accounts(&mut self, source: answers::Accounts) {
        for (key, row) in convert::accounts(source, &self.settings, &mut self.findings).rows() {
            self.decide("accounts", Change::PutAccount(PutAccount { key, row: Some(row) }).unguarded());
        }
    }

    /// Of an ephemeral service, only the settings of an operator are copied: its clients register again.
    pub(super) fn add_service(&mut self, name: &ServiceName, source: (answers::Service, Vec<answers::Instance>)) {
        let subject = convert::service_subject(name);
        let actions =
            convert::service(name, source, &self.settings, &mut self.findings).map(convert::without_default_settings);
        for action in self.findings.take(&subject, actions).unwrap_or_default() {
            let decided = registry::decide(&mut self.state, self.time_milliseconds, action);
            self.findings.take(&subject, decided.map_err(|refusal| refusal.to_string()));
        }
    }

    /// Adds a remark, unless the report has it.
    pub(super) fn note(&mut self, note: String) {
        if !self.findings.notes.contains(&note) {
            self.findings.notes.push(note);
        }
    }

    fn retention(&self) -> Retention {
        retention(&self.settings.config)
    }

    fn decide(&mut self, subject: &str, kind: Kind) {
        let is_publication = matches!(kind, Kind::Publish(_));
        let context = Context { random: 0, origin: NodeId(1), term: 1, expiry: None };
        let mut transaction = self.state.begin(self.time_milliseconds);
        let reply = Nacos.prepare(&context, &mut transaction, &kind.request());
        transaction.finish();
        let cause = match Outcome::decode(reply).expect("this program made the reply").verdict() {
            Verdict::Done => return,
            Verdict::TooLarge => format!("it exceeds the limit of a row, {MAX_ROW_BYTES} bytes"),
            Verdict::TooMany if is_publication => {
                format!("the limit is nacos.max_variants = {}", self.settings.config.max_variants)
            }
            Verdict::TooMany => format!("the limit is nacos.max_namespaces = {}", self.settings.config.max_namespaces),
            _ => "the server lists it twice".to_owned(),
        };
        self.findings.refuse(subject.to_owned(), cause);
    }

    /// The numbers of the copied items, all refusals, and all remarks.
    pub(super) fn report(&self) -> String {
        let state = &self.state;
        let counts = registry::counts(&self.state);
        let [namespaces, configs, variants, versions] =
            [NAMESPACES, CONFIGS, VARIANTS, HISTORY].map(|table| state.len(table));
        let betas = variants - self.tagged;
        let mut report = format!(
            "{namespaces} namespaces, {configs} configurations, {} services and {} persistent instances\n\
             {betas} beta variants, {versions} versions, {} users and {} roles with permissions\n",
            counts.services,
            counts.instances,
            accounts::users(state).count(),
            accounts::roles(state).count(),
        );
        report.extend((self.tagged > 0).then(|| format!("{} tagged variants\n", self.tagged)));
        report.extend(self.findings.refusals().map(|line| format!("refused: {line}\n")));
        report.extend(self.findings.notes.iter().flat_map(|note| ["note: ", note, "\n"]));
        report
            + "note: tagged variants that the history does not name, and the history of deleted configurations, are not copied\n"
    }

    /// The rows for a backup.
    pub(super) fn finish(self, mut import: Import) -> Result<ImportedRows, ImportError> {
        let Rows { state, tables, time_milliseconds, .. } = self;
        assert_eq!(state.lease_count(), 0, "configured services and persistent instances have no lease");
        for table in tables {
            let mut rows = state.prefix(table.id, &[]);
            while let Some((key, row)) = rows.next() {
                let created = row.created();
                let modified = row.modified();
                let version = row.version();
                let numbers = RowNumbers { created, modified, version, lease: row.lease() };
                import.put(table.id, key, &[row.value()], numbers)?;
            }
        }
        import.finish(state.revision(), time_milliseconds)
    }
}
