//! Shared state of all pages, and the start of the console.

use std::sync::Arc;
use std::time::Duration;

use admin::{Admin, Mount};
use anyhow::Context as _;
use frontend::isolation::scoped_runtime::ScopedRuntime;
use frontend::security::credentials::Proxies;
use frontend::{ConnectionBudget, Scope};
use tokio::sync::{Semaphore, watch};

use crate::Settings;
use crate::cluster::Cluster;
use crate::login::Logins;
use crate::router;

/// The console of one start of a member.
pub(crate) struct Console {
    pub(crate) admin: Arc<Admin>,
    pub(crate) settings: Settings,
    /// Becomes true when the member shuts down.
    pub(crate) stop: watch::Receiver<bool>,
    pub(crate) proxies: Proxies,
    pub(crate) logins: Logins,
    pub(crate) sent_forms: router::SentForms,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) load: crate::pages::load::Reports,
    pub(crate) accounts: crate::pages::accounts::AccountAnswers,
    pub(crate) audit: crate::pages::timeline::AuditAnswers,
    pub(crate) archives: crate::pages::backups::Archives,
    pub(crate) item_clients: crate::pages::data::ItemAnswers,
    /// Permits for searches and for comparisons of values.
    pub(crate) scans: Arc<Semaphore>,
}

/// Starts the console, which runs until the result is dropped.
///
/// It has a thread of its own. So a page does not delay the messages between members, and a panic ends only its request.
///
/// # Errors
/// The settings fail [`Settings::check`], or the system refuses a thread.
pub fn start(admin: Arc<Admin>, settings: Settings, stop: watch::Receiver<bool>) -> anyhow::Result<Arc<dyn Mount>> {
    let runtime = ScopedRuntime::start(&scope(), Some(1)).context("cannot start the thread of the console")?;
    let console = Arc::new(Console::new(admin, settings, stop.clone()).map_err(anyhow::Error::msg)?);
    runtime.handle().spawn(Arc::clone(&console.cluster).run(stop));
    Ok(router::mount(console, &router::table(), runtime))
}

/// The admin address accepts the connections, so the limits of this scope apply to none.
pub(crate) fn scope() -> Arc<Scope> {
    Scope::new("console", ConnectionBudget::new(16, 1, "").share(), Duration::MAX)
}

impl Console {
    fn new(admin: Arc<Admin>, settings: Settings, stop: watch::Receiver<bool>) -> Result<Console, String> {
        Ok(Console {
            proxies: settings.proxies()?,
            logins: Logins::new(&admin, &settings),
            sent_forms: router::SentForms::default(),
            cluster: Cluster::new(Arc::clone(&admin)),
            load: crate::pages::load::Reports::default(),
            accounts: crate::pages::accounts::AccountAnswers::default(),
            audit: crate::pages::timeline::AuditAnswers::default(),
            archives: crate::pages::backups::Archives::default(),
            item_clients: crate::pages::data::ItemAnswers::default(),
            scans: Arc::new(Semaphore::new(settings.scans.min(Semaphore::MAX_PERMITS))),
            admin,
            settings,
            stop,
        })
    }

    /// The console of a member that still reads its log, and serves no protocol.
    #[cfg(test)]
    pub(crate) fn for_test(settings: Settings) -> Arc<Console> {
        Console::with_protocols(settings, Vec::new())
    }

    /// The same with these protocols, whose views the test registers.
    #[cfg(test)]
    pub(crate) fn with_protocols(settings: Settings, protocols: Vec<admin::ProtocolOptions>) -> Arc<Console> {
        static RUNNING: std::sync::LazyLock<watch::Sender<bool>> =
            std::sync::LazyLock::new(|| watch::Sender::new(false));
        let admin = Admin::new(admin::Options {
            member: "m1".to_owned(),
            ensemble: "example".to_owned(),
            encryption: None,
            hosts: vec!["conclave.example.org".to_owned()],
            anonymous_role: admin::Role::Monitor,
            access: admin::AccessOptions::default(),
            timeout: Duration::from_secs(30),
            protocols,
            services: Vec::new(),
            import_scope: scope(),
            connection_limit: 16,
            open_files: || (0, 1024),
            is_key: |_| true,
            host: admin::HostOptions::default(),
        });
        Arc::new(Console::new(Arc::new(admin), settings, RUNNING.subscribe()).unwrap())
    }
}
