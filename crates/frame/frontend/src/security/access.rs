//! The rights of a stranger on a protocol's ports, and the credentials that close them in a new cluster.

use settings::Section;
use state::State;

/// The part of a protocol's description that `conclave config init` and the list of open ports use.
pub struct AccessRules {
    /// Gives the rights of a stranger, for each port. The state is missing where no member runs.
    pub exposure: fn(&Section, Option<&State>) -> Vec<Exposure>,
    /// The settings of a secure cluster, beside the members' certificates.
    pub setup: &'static [Setup],
}

/// One setting of a secure cluster. Keys have no section.
#[derive(Clone, Copy, Debug)]
pub enum Setup {
    /// A key with this value.
    Value(&'static str, &'static str),
    /// A key that names a file with one password.
    Password(&'static str),
    /// A key that names a file with a line `user:password` for each of these users.
    Users(&'static str, &'static [&'static str]),
    /// A CA for the clients of this protocol alone, and a certificate for each of these common names.
    Certificates(&'static [&'static str]),
}

/// The other ports of the member, as far as they limit what a protocol may allow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    /// The remedies, if strangers can act as members and no key accepts that. A new login would protect nothing then.
    pub open_peer_port: Option<&'static str>,
    /// The configuration gives another protocol a login.
    pub has_other_login: bool,
}

/// Whether a port keeps strangers from users' data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// A stranger can change data.
    Open,
    /// That depends on the data, or the port shows only a part.
    Partial,
    /// A client needs credentials.
    Guarded,
}

/// The rights of a client without credentials on one port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exposure {
    /// The key and the addresses of a further port. `None` stands for the ports of `members.NAME`.
    pub port: Option<(&'static str, String)>,
    /// Their class.
    pub protection: Protection,
    /// Some of its data or rights need credentials, so no other port may give them to a stranger.
    pub has_login: bool,
    /// The end of the sentence "a stranger can".
    pub rights: &'static str,
    /// A sentence about a setting that lets more clients in than it seems to.
    pub warning: Option<&'static str>,
    /// The step of the setup without which each client certificate has all rights, as a sentence.
    pub open_step: Option<&'static str>,
}

impl Exposure {
    /// A port that demands a client certificate.
    pub const CERTIFICATE: Exposure = Exposure::new(Protection::Guarded, "do nothing without a certificate");
    /// A port that demands a password.
    pub const PASSWORD: Exposure = Exposure::new(Protection::Guarded, "try passwords");

    /// The ports of `members.NAME`.
    #[must_use]
    pub const fn new(protection: Protection, rights: &'static str) -> Exposure {
        let has_login = matches!(protection, Protection::Guarded);
        Exposure { port: None, protection, has_login, rights, warning: None, open_step: None }
    }

    /// A port on which a stranger has these rights.
    #[must_use]
    pub const fn open(rights: &'static str) -> Exposure {
        Exposure::new(Protection::Open, rights)
    }

    /// The same with an open step.
    #[must_use]
    pub fn until(self, step: &'static str) -> Exposure {
        Exposure { open_step: Some(step), ..self }
    }

    /// The same for the addresses of a further key.
    #[must_use]
    pub fn at(self, key: &'static str, addresses: String) -> Exposure {
        Exposure { port: Some((key, addresses)), ..self }
    }
}
