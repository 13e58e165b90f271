//! The CAs, certificates and passwords in the folder. A CA has the name `members`, or that of the protocol whose clients it signs.
//!
//! While a CA is replaced, `authorities` has both `NAME-ca.pem` and `NAME-ca.new.pem`. Then everybody trusts both, and the new one signs.

use anyhow::{Context as _, bail, ensure};
use data_encoding::HEXLOWER;
use frontend::FrontEnd;
use frontend::security::access::Setup;

use super::certificates::{Authority, Holder, Pair, is_from};
use super::folder::{AUTHORITIES, CLIENTS, Folder, REPLACED};
use crate::commands::config::edit;
use crate::config::Member;
use crate::protocols::FRONT_ENDS;

/// The name of the members' CA.
pub(super) const MEMBERS: &str = "members";

/// 192 random bits. Its characters need no quotes in a URL, a shell or a file of properties.
pub(crate) fn password() -> anyhow::Result<String> {
    let secret = frontend::security::credentials::secret().context("the system has no random numbers")?;
    Ok(HEXLOWER.encode(&secret[..24]))
}

/// Refuses a user's name that would need quotes in a file of users, or in a path.
pub(super) fn check_user(option: &str, name: &str) -> anyhow::Result<()> {
    let is_plain = name.chars().all(|one| one.is_alphanumeric() || "-_.@".contains(one));
    ensure!(
        is_plain && name.starts_with(char::is_alphanumeric),
        "invalid {option} {name:?}: use letters, digits and -_.@"
    );
    Ok(())
}

/// The path of a CA's files, without their endings.
fn present(name: &str) -> String {
    format!("{AUTHORITIES}/{name}-ca")
}

/// The same for the CA that replaces it.
fn next(name: &str) -> String {
    format!("{AUTHORITIES}/{name}-ca.new")
}

pub(super) struct Credentials<'a> {
    pub(super) folder: &'a mut Folder,
    pub(super) ensemble: &'a str,
    pub(super) members: &'a [Member],
}

impl Credentials<'_> {
    /// The names of all CAs.
    pub(super) fn authorities(&self) -> Vec<String> {
        let files = self.folder.list(&format!("{AUTHORITIES}/"));
        files.iter().filter_map(|file| Some(file.strip_suffix("-ca.pem")?.to_owned())).collect()
    }

    /// The names of all CAs that the first member trusts, whether or not the folder has their keys.
    pub(super) fn trusted_authorities(&self) -> Vec<String> {
        let names = FRONT_ENDS.iter().map(|protocol| protocol.name).chain([MEMBERS]);
        let is_trusted = |name: &&str| self.folder.get(&self.trust_files(name)[0]).is_some();
        names.filter(is_trusted).map(str::to_owned).collect()
    }

    /// Creates the members' CA, the certificate of the first member, and the first account.
    pub(super) fn found(&mut self, operator: &str) -> anyhow::Result<()> {
        self.add_authority(MEMBERS)?;
        self.add_member(&self.members[0])?;
        let account = format!("{operator}:{}\n", password()?);
        self.folder.set(&format!("{CLIENTS}/operator.credentials"), account.clone());
        self.give("operators", &account);
        self.give("readers", "# One line `user:password` for each reader.\n");
        Ok(())
    }

    /// Creates the CA or the passwords of a protocol, unless the folder has them.
    pub(super) fn add_protocol(&mut self, protocol: &FrontEnd) -> anyhow::Result<()> {
        let name = protocol.name;
        for &setup in protocol.access.setup {
            let (_, file) = edit::setting(name, setup);
            let text = match setup {
                Setup::Value(..) => continue,
                Setup::Certificates(users) => {
                    if self.add_authority(name)? {
                        users.iter().try_for_each(|user| self.add_client(&format!("{name}-{user}")))?;
                    }
                    continue;
                }
                Setup::Password(_) => password()? + "\n",
                Setup::Users(_, users) => {
                    users.iter().map(|user| Ok(format!("{user}:{}\n", password()?))).collect::<anyhow::Result<_>>()?
                }
            };

            if self.folder.get(&format!("{}/{file}", self.members[0].name)).is_none() {
                let for_clients = format!("{CLIENTS}/{file}");
                let text = self.folder.get(&for_clients).map_or(text, str::to_owned);
                self.give(&file, &text);
                self.folder.set(&for_clients, text);
            }
        }
        Ok(())
    }

    /// Signs a certificate for a new member, unless its folder has one for its host.
    pub(super) fn add_member(&mut self, member: &Member) -> anyhow::Result<()> {
        let stem = format!("{}/member", member.name);
        if self.holder(&stem).is_ok_and(|mut holder| !holder.add_host(member.host())) {
            return Ok(());
        }
        let mut holder = Holder::named(&member.name);
        holder.add_host(member.host());
        self.sign(MEMBERS, &stem, holder)
    }

    /// Signs the certificate `PROTOCOL-USER`, unless the folder has it with its key.
    pub(super) fn add_client(&mut self, client: &str) -> anyhow::Result<()> {
        let (name, user) = client.split_once('-').unwrap_or_default();
        // A certificate of the members' CA has all rights.
        ensure!(!["", MEMBERS].contains(&name), "invalid --client {client:?}: use PROTOCOL-USER, as in etcd-billing");
        check_user("user in --client", user)?;
        let stem = format!("{CLIENTS}/{client}");
        if self.has_pair(&stem) { Ok(()) } else { self.sign(name, &stem, Holder::named(user)) }
    }

    /// Replaces each certificate of a CA by one with a new key and the same names. A member's also gets its present host.
    pub(super) fn renew(&mut self, name: &str) -> anyhow::Result<()> {
        self.check_name(name)?;
        let mut renewed = self.certificates(name);
        renewed.retain(|stem| name == MEMBERS || self.has_pair(stem));
        for stem in renewed {
            let mut holder = self.holder(&stem)?;
            if let Some(member) = self.members.iter().find(|member| stem == format!("{}/member", member.name)) {
                holder.add_host(member.host());
            }
            self.sign(name, &stem, holder)?;
        }
        Ok(())
    }

    /// Creates the CA that replaces this one, unless the folder has it.
    pub(super) fn add_next_authority(&mut self, name: &str) -> anyhow::Result<()> {
        self.check_name(name)?;
        if self.pem(&next(name)).is_none() {
            // A certificate names its CA by the subject, so the two must differ.
            let authority = Authority::new(&format!("{name} of {} {}", self.ensemble, &password()?[..8]))?;
            self.set_pair(&next(name), authority.own());
        }
        self.spread(name);
        Ok(())
    }

    /// Puts the new CA in the place of the old one. Without a new CA, that is done already.
    pub(super) fn retire_authority(&mut self, name: &str) -> anyhow::Result<()> {
        self.check_name(name)?;
        let Some(certificate) = self.pem(&next(name)).map(str::to_owned) else { return Ok(()) };
        let is_old = |stem: &String| self.pem(stem).is_some_and(|own| !is_from(own, &certificate));
        if let Some(stem) = self.certificates(name).into_iter().find(is_old) {
            let option = match stem.strip_prefix(&format!("{CLIENTS}/")) {
                Some(client) if !self.has_pair(&stem) => format!("--client {client}"),
                _ => format!("--renew {name}"),
            };
            bail!("{stem}.pem is from the old CA: run with {option} first, and install the new certificates");
        }

        let key = self.folder.require(&format!("{}.key", next(name)))?.to_owned();
        self.set_pair(&present(name), Pair { certificate, key });
        for ending in ["pem", "key"] {
            self.folder.remove(&format!("{}.{ending}", next(name)));
        }
        self.spread(name);
        Ok(())
    }

    /// Makes the files of trusted CAs follow `authorities`. Retired CAs go, and the operator's own ones stay. A file is outdated
    /// if it lacks the CA of all members' certificates: that CA was replaced by hand.
    pub(super) fn spread(&mut self, name: &str) {
        let lines = |text: &str| format!("{}\n", text.trim());
        let path = format!("{}.pem", present(name));
        let Some(present) = self.folder.get(&path).map(lines) else { return };
        let next = self.pem(&next(name)).map(lines);
        let retired = self.folder.replaced(&path).into_iter().map(|hash| format!("{REPLACED}/{path}.{hash}"));
        let mut retired: Vec<String> = retired.filter_map(|file| self.folder.get(&file).map(lines)).collect();
        retired.retain(|old| *old != present);

        let is_signed = |stem: &String| self.pem(stem).is_none_or(|own| is_from(own, &present));
        let is_needed = name == MEMBERS && self.certificates(name).iter().all(is_signed);

        for file in self.trust_files(name) {
            let stated =
                self.folder.get(&file).filter(|text| !is_needed || text.contains(&present)).unwrap_or(&present);
            let mut text = retired.iter().fold(stated.to_owned(), |text, old| text.replace(old, ""));
            if text != stated && !text.contains(&present) {
                text.insert_str(0, &present);
            }
            // The machines may have this version, so the folder must know it as replaced.
            self.folder.set(&file, text.clone());
            if let Some(next) = next.as_ref().filter(|next| !text.contains(*next)) {
                self.folder.set(&file, format!("{}\n{next}", text.trim_end()));
            }
        }
    }

    /// Returns whether the CA is new. The members get its certificate, and never its key.
    fn add_authority(&mut self, name: &str) -> anyhow::Result<bool> {
        // The operator may keep `authorities` elsewhere. A second CA would lock out the clients of the first.
        let is_trusted = self.trust_files(name).iter().any(|file| self.folder.get(file).is_some());
        let is_new = !is_trusted && self.folder.list(&format!("{}.", present(name))).is_empty();
        if is_new {
            self.set_pair(&present(name), Authority::new(&format!("{name} of {}", self.ensemble))?.own());
        }
        self.spread(name);
        Ok(is_new)
    }

    fn check_name(&self, name: &str) -> anyhow::Result<()> {
        let known = self.authorities();
        let folder = self.folder.path(AUTHORITIES);
        ensure!(known.iter().any(|own| own == name), "unknown CA {name:?}: {} has {known:?}", folder.display());
        Ok(())
    }

    /// The files in which members and clients trust a CA.
    fn trust_files(&self, name: &str) -> Vec<String> {
        let members = self.members.iter().map(|member| member.name.as_str());
        members.chain((name == MEMBERS).then_some(CLIENTS)).map(|folder| format!("{folder}/{name}-ca.pem")).collect()
    }

    /// The paths of a CA's certificates, without their endings.
    fn certificates(&self, name: &str) -> Vec<String> {
        if name == MEMBERS {
            return self.members.iter().map(|member| format!("{}/member", member.name)).collect();
        }
        let signers = [present(name), next(name)];
        let is_signed = |stem: &String| {
            let mut signers = signers.iter().filter_map(|signer| self.pem(signer));
            self.pem(stem).is_some_and(|own| signers.any(|signer| is_from(own, signer)))
        };
        let prefix = format!("{CLIENTS}/{name}-");
        let files = self.folder.list(&prefix);
        files
            .iter()
            .filter_map(|file| Some(format!("{prefix}{}", file.strip_suffix(".pem")?)))
            .filter(is_signed)
            .collect()
    }

    fn sign(&mut self, name: &str, stem: &str, holder: Holder) -> anyhow::Result<()> {
        self.check_name(name)?;
        let signer = if self.pem(&next(name)).is_some() { next(name) } else { present(name) };
        let [certificate, key] = ["pem", "key"].map(|ending| self.folder.require(&format!("{signer}.{ending}")));
        let authority =
            Authority::load(certificate?, key?).with_context(|| format!("cannot sign with {signer}.pem"))?;
        self.set_pair(stem, authority.sign(holder)?);
        Ok(())
    }

    fn holder(&self, stem: &str) -> anyhow::Result<Holder> {
        Holder::of(self.folder.require(&format!("{stem}.pem"))?).with_context(|| format!("cannot renew {stem}.pem"))
    }

    fn pem(&self, stem: &str) -> Option<&str> {
        self.folder.get(&format!("{stem}.pem"))
    }

    fn has_pair(&self, stem: &str) -> bool {
        self.pem(stem).is_some() && self.folder.get(&format!("{stem}.key")).is_some()
    }

    fn set_pair(&mut self, stem: &str, pair: Pair) {
        self.folder.set(&format!("{stem}.pem"), pair.certificate);
        self.folder.set(&format!("{stem}.key"), pair.key);
    }

    /// Gives a file to each member.
    fn give(&mut self, file: &str, text: &str) {
        for member in self.members {
            self.folder.set(&format!("{}/{file}", member.name), text.to_owned());
        }
    }
}
