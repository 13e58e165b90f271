//! Configurations of rustls that follow their files, and the certificates that are in use.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use reload::{Failure, Kind, Reloaded, Source};
use tokio_rustls::rustls::{ClientConfig, ServerConfig};

use crate::bundle::Bundle;
use crate::files::TlsError;

/// A [`ServerConfig`] or a [`ClientConfig`]. New connections use changed files by the rule of [`reload`], and open ones stay.
#[derive(Clone, Debug)]
pub(crate) struct Reloading<C>(Reloaded<Loaded<C>>);

struct Loaded<C> {
    bundles: Vec<(PathBuf, Bundle)>,
    config: Arc<C>,
}

/// A private key must match its certificate, so it cannot change alone.
impl<C> PartialEq for Loaded<C> {
    fn eq(&self, other: &Loaded<C>) -> bool {
        self.bundles == other.bundles
    }
}

impl<C: Send + Sync + 'static> Reloading<C> {
    /// Reads the files for the first time. `files` are those of `load` that hold certificates.
    pub(crate) fn new(
        files: Vec<PathBuf>,
        interval: Duration,
        load: impl Fn() -> Result<C, TlsError> + Send + 'static,
    ) -> Result<Reloading<C>, TlsError> {
        let names: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
        let name = format!("{}: certificate", names.join(", "));
        let read = move || -> Result<Loaded<C>, TlsError> {
            // The certificates come first, so that the next read notices a change in between. `load` reports their errors.
            let bundles = files.iter().filter_map(|file| Some((file.clone(), Bundle::read(file).ok()?))).collect();
            Ok(Loaded { bundles, config: Arc::new(load()?) })
        };
        let first = read()?;
        let read = Box::new(move || read().map_err(|error| failure(&error)));
        Ok(Reloading(Reloaded::new(first, Source { kind: Kind::Certificates, name, interval, read })))
    }

    pub(crate) fn get(&self) -> Arc<C> {
        Arc::clone(&self.0.get().config)
    }
}

fn failure(error: &TlsError) -> Failure {
    let file = match error {
        TlsError::File { file, .. } => file.display().to_string(),
        TlsError::Unfit { certificate, .. } => format!("{} or its key", certificate.display()),
        TlsError::NoAuthorities => "the CA file".to_owned(),
    };
    Failure { file, cause: error.to_string() }
}

impl Bundle {
    /// The certificates that this process uses for a file, or the file's content if no port or client has loaded it.
    /// If ports differ, the one that cannot reload counts.
    #[must_use]
    pub fn in_use(file: &Path) -> Option<Bundle> {
        let statuses = reload::statuses();
        let users = statuses.iter().filter_map(|status| {
            let of_server = status.content.downcast_ref::<Loaded<ServerConfig>>().map(|loaded| &loaded.bundles);
            let of_client = status.content.downcast_ref::<Loaded<ClientConfig>>().map(|loaded| &loaded.bundles);
            let (_, bundle) = of_server.or(of_client)?.iter().find(|(path, _)| path == file)?;
            Some((status.failure.is_some(), bundle))
        });
        let used = users.max_by_key(|(has_failed, _)| *has_failed).map(|(_, bundle)| bundle.clone());
        used.or_else(|| Bundle::read(file).ok())
    }
}
