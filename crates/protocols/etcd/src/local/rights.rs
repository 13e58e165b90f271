//! Rights of the console's users on the keys that a service shows.

use std::sync::Arc;

use frontend::BaseBrowser;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Browser, Caller, Change, Entry, readable_state,
};
use node::{Handle, View};
use settings::Section;

use crate::auth::accounts::enabled;
use crate::browser::KEYS;
use crate::settings::EtcdOptions;

/// Checks callers as etcd's own browser does. Their logins are those of etcd.
#[derive(Clone)]
pub struct Rights {
    member: Handle,
    browser: BaseBrowser,
    demands_certificates: bool,
}

impl Rights {
    /// `settings` is the section `[etcd]`.
    #[must_use]
    pub fn new(member: Handle, browser: BaseBrowser, settings: &Section) -> Rights {
        let demands_certificates = settings.values::<EtcdOptions>().listener.demands_certificates();
        Rights { member, browser, demands_certificates }
    }

    /// Whether this member takes a login to etcd now.
    #[must_use]
    pub fn has_login(&self) -> bool {
        (self.browser)().is_some_and(|browser| browser.has_login())
    }

    fn own_browser(&self) -> BrowseResult<Arc<dyn Browser>> {
        let message = "this member does not serve etcd now: open a member that does";
        (self.browser)().ok_or_else(|| BrowseError::new(BrowseErrorKind::Unavailable, message))
    }

    /// One key, as etcd's own browser shows it to the caller.
    ///
    /// # Errors
    /// The key does not exist, or the caller may not read it.
    pub fn read(&self, caller: &Caller, key: &[u8]) -> BrowseResult<Entry> {
        self.own_browser()?.read(caller, KEYS, key)
    }

    /// Changes a key as the caller.
    ///
    /// # Errors
    /// Those of [`Browser::change`].
    pub async fn change(&self, caller: &Caller, change: Change) -> BrowseResult<()> {
        self.own_browser()?.change(caller, KEYS, change).await
    }

    /// The member's state, if the caller may read all keys with this prefix.
    ///
    /// # Errors
    /// The caller lacks the login or the permission, or the state may not be shown.
    pub fn readable(&self, caller: &Caller, prefix: &[u8]) -> BrowseResult<Arc<View>> {
        let state = readable_state(&self.member)?;
        if let Some(browser) = (self.browser)() {
            return browser.check_folder(caller, KEYS, prefix).map(|()| state);
        }
        // Only the server of the port can check a token.
        if enabled(&state) {
            let message = "etcd's authentication is on, and this member does not serve etcd: open a member that does";
            return Err(BrowseError::new(BrowseErrorKind::NotAllowed, message));
        }
        Caller { login: None, ..*caller }.check_certificate(self.demands_certificates)?;
        super::check_readable(&state)?;
        Ok(state)
    }
}
