//! Keytab files in the format 0x502, which MIT Kerberos, Heimdal, Java and `ktpass` write.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::key::{self, Key};
use crate::refusal::{EncryptionType, USE_AES};

/// The largest keytab.
pub const KEYTAB_BYTES_MAX: usize = 4 << 20;

/// The most keys that one ticket is tried with.
const TRIED_KEYS_MAX: usize = 8;
/// AES with SHA-2, and Camellia. The older types are no sign of trouble: `ktpass` lists them first, though the KDC prefers AES.
const NEWER_TYPES: [i32; 4] = [19, 20, 25, 26];
/// The most principals that an error names.
const NAMED_MAX: usize = 5;

/// The keys of a service, with all their versions. `Debug` shows no key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keytab(Vec<ServiceKey>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServiceKey {
    /// The principal without its realm.
    name: String,
    pub(crate) realm: String,
    version: u32,
    pub(crate) key: Key,
}

/// An entry as the file has it.
struct Entry<'a> {
    name: String,
    realm: String,
    version: u32,
    encryption_type: i32,
    key: &'a [u8],
}

impl Keytab {
    /// Takes the keys of `principal` from the bytes of a file. Its form is `service[/host][@REALM]`; a missing part matches all.
    ///
    /// # Errors
    /// The file is no keytab, is damaged, has no usable key of that principal, or has its keys for several realms.
    pub fn parse(bytes: &[u8], principal: &str) -> Result<Keytab, String> {
        if bytes.len() > KEYTAB_BYTES_MAX {
            return Err(format!(
                "the keytab is larger than {KEYTAB_BYTES_MAX} bytes. Remove the keys of other services"
            ));
        }

        let records = bytes.strip_prefix(&[5, 2]).ok_or("the file is no keytab. Create one with ktadd of kadmin")?;
        let entries = entries(records).ok_or("the keytab is damaged or cut off. Copy it again")?;

        let (own, others): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| entry.belongs_to(principal));
        if own.is_empty() {
            let found = listed(others.iter().map(|entry| format!("{:?}", format!("{}@{}", entry.name, entry.realm))));
            return Err(format!("the keytab has no key of the principal {principal:?}. Its principals: {found}"));
        }

        // The rule `DEFAULT` would apply to each of these realms, and give their users the same names.
        if own.iter().any(|entry| entry.realm != own[0].realm) {
            let realms = listed(own.iter().map(|entry| format!("{:?}", entry.realm)));
            return Err(format!(
                "the keytab has keys of {principal:?} in several realms: {realms}. Set the principal to {principal}@REALM"
            ));
        }

        let mut keys = Vec::new();
        for Entry { name, realm, version, encryption_type, key } in &own {
            if key::suite(*encryption_type).is_ok() {
                let key = Key::new(*encryption_type, key)
                    .map_err(|_| "the keytab has a key of a wrong length. Create it again")?;
                keys.push(ServiceKey { name: name.clone(), realm: realm.clone(), version: *version, key });
            }
        }
        if keys.is_empty() {
            let found = listed(own.iter().map(|entry| EncryptionType(entry.encryption_type).to_string()));
            return Err(format!(
                "the keys of {principal:?} have only unsupported encryption types: {found}. {USE_AES}"
            ));
        }

        check_first_keys(&own)?;
        Ok(Keytab(keys))
    }

    /// The keys that may open a ticket, the likeliest first. Name and version are only hints: Active Directory issues tickets for
    /// aliases, and `ktutil` writes any version that people type.
    pub(crate) fn candidates(&self, name: &str, version: u32, encryption_type: i32) -> Vec<&ServiceKey> {
        let mut keys: Vec<_> = self.0.iter().filter(|own| own.key.encryption_type == encryption_type).collect();
        keys.sort_by_key(|own| Reverse((own.name.eq_ignore_ascii_case(name), own.version == version, own.version)));
        keys.truncate(TRIED_KEYS_MAX);
        keys
    }
}

/// A KDC encrypts tickets with the first key of a principal's newest version. Beside that key a supported one is of no use.
fn check_first_keys(entries: &[Entry<'_>]) -> Result<(), String> {
    let mut first = BTreeMap::new();
    for entry in entries {
        let known = first.entry((&entry.name, &entry.realm)).or_insert(entry);
        if entry.version > known.version {
            *known = entry;
        }
    }
    let Some(entry) = first.values().find(|entry| NEWER_TYPES.contains(&entry.encryption_type)) else { return Ok(()) };
    let name = &entry.name;
    let unsupported = EncryptionType(entry.encryption_type);
    Err(format!(
        "tickets for {name:?} use its first key, which has the unsupported encryption type {unsupported}. {USE_AES}"
    ))
}

impl Entry<'_> {
    fn belongs_to(&self, principal: &str) -> bool {
        let (name, realm) = principal.split_once('@').unwrap_or((principal, &self.realm));
        realm == self.realm
            && (name == self.name || self.name.split_once('/').is_some_and(|(service, _)| service == name))
    }
}

fn listed(items: impl Iterator<Item = String>) -> String {
    let first: Vec<String> = items.collect::<BTreeSet<_>>().into_iter().take(NAMED_MAX).collect();
    if first.is_empty() { "none".to_owned() } else { first.join(", ") }
}

fn entries(mut rest: &[u8]) -> Option<Vec<Entry<'_>>> {
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let length = i32::from_be_bytes(fixed(&mut rest)?);
        if length == 0 {
            break;
        }
        let record = rest.split_off(..usize::try_from(length.unsigned_abs()).ok()?)?;
        // A negative length marks a removed entry.
        if length > 0 {
            entries.push(entry(record)?);
        }
    }
    Some(entries)
}

fn entry(mut record: &[u8]) -> Option<Entry<'_>> {
    let rest = &mut record;
    let components = u16::from_be_bytes(fixed(rest)?);
    let mut text = || counted(rest).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    let realm = text()?;
    let name = (0..components).map(|_| text()).collect::<Option<Vec<_>>>()?.join("/");
    let _name_type_and_time: [u8; 8] = fixed(rest)?;
    let [short_version] = fixed(rest)?;
    let encryption_type = i16::from_be_bytes(fixed(rest)?).into();
    let key = counted(rest)?;
    let version = fixed(rest).map(u32::from_be_bytes).filter(|long| *long != 0).unwrap_or(short_version.into());
    Some(Entry { name, realm, version, encryption_type, key })
}

fn fixed<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

fn counted<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u16::from_be_bytes(fixed(rest)?);
    rest.split_off(..usize::from(length))
}
