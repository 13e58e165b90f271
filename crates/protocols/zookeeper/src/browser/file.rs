//! Nodes in the files of `conclave data export`. An ACL is written as for `setAcl` in `zkCli.sh`.

use frontend::view::Binary;
use frontend::view::browser::BrowseResult;
use frontend::view::browser::restore::{ItemFormat, Properties, Saved};
use serde_json::Value;

use super::change::valid_path;
use super::node::LETTERS;
use super::restore::Details;
use super::saved::parent_of;
use crate::auth;
use crate::tables::{AccessList, Kind, path};
use crate::wire::{Access, Identity, permission};

const ACL: &str = "acl";
const CONTAINER: &str = "container";
const TTL: &str = "ttl_milliseconds";
const SEQUENCE: &str = "next_sequence";

/// The fields of a node.
pub(crate) struct NodeFormat;

impl ItemFormat for NodeFormat {
    fn is_tree(&self) -> bool {
        true
    }

    fn overwrites(&self, field: &str) -> bool {
        field == ACL
    }

    fn describe<'a>(&self, item: &'a Saved) -> BrowseResult<(Option<&'a Binary>, Properties)> {
        let Details { kind, has_data, access, creations, .. } = Details::of(item)?;
        let mut properties = Properties::new();
        if !access.is_empty() && !Access::is_open(&access) {
            properties.insert(ACL.to_owned(), access.iter().map(text_of).collect());
        }
        match kind {
            Kind::Plain => {}
            Kind::Container => drop(properties.insert(CONTAINER.to_owned(), true.into())),
            Kind::Ttl(milliseconds) => drop(properties.insert(TTL.to_owned(), milliseconds.into())),
        }
        if creations > 0 {
            properties.insert(SEQUENCE.to_owned(), creations.into());
        }
        Ok((has_data.then_some(&item.value), properties))
    }

    fn parse(&self, name: Binary, value: Option<Binary>, properties: &mut Properties) -> Result<Saved, String> {
        if path::is_built_in(valid_path(&name).map_err(|error| error.message)?) {
            return Err("the node is built in".to_owned());
        }

        let access = properties.remove(ACL).map_or(Some(AccessList::open().list), |list| list_of(&list));
        let access = access.ok_or(r#"invalid acl: use a list such as ["world:anyone:r", "x509:CN=app:cdrwa"]"#)?;
        let kind = match (properties.remove(CONTAINER), properties.remove(TTL)) {
            (None | Some(Value::Bool(false)), None) => Kind::Plain,
            (None | Some(Value::Bool(false)), Some(ttl)) => Kind::Ttl(
                ttl.as_u64()
                    .filter(|ttl| (1..1 << 40).contains(ttl))
                    .ok_or("invalid ttl_milliseconds: use a number above 0")?,
            ),
            (Some(Value::Bool(true)), None) => Kind::Container,
            _ => return Err("invalid container: use true, and no ttl_milliseconds".to_owned()),
        };
        let creations = properties.remove(SEQUENCE).map_or(Some(0), |number| u32::try_from(number.as_u64()?).ok());
        let creations = creations.ok_or("invalid next_sequence: use a whole number below 4294967296")?;

        let details = Details { kind, has_data: value.is_some(), access, creations, parent_creations: 0 };
        Ok(Saved { name, value: value.unwrap_or_default(), details: details.encode().into(), ..Saved::default() })
    }

    /// A container, and a parent that exists, get their counters with their children.
    fn link(&self, items: &mut [Saved]) {
        for place in 0..items.len() {
            let parent = parent_of(str::from_utf8(&items[place].name).unwrap_or_default()).as_bytes();
            if let Ok(parent) = items.binary_search_by(|other| other.name[..].cmp(parent))
                && let Ok(Details { creations, .. }) = Details::of(&items[parent])
                && let Ok(details) = Details::of(&items[place])
            {
                items[place].details = Details { parent_creations: creations, ..details }.encode().into();
            }
        }
    }
}

/// Clients can set bits that have no letter. Such permissions are a number.
fn text_of(Access { permissions, identity }: &Access) -> String {
    let letters = LETTERS.iter().filter(|(bit, _)| permissions & bit != 0).map(|(_, letter)| letter).collect();
    let letters = if permissions & !permission::ALL == 0 { letters } else { permissions.to_string() };
    format!("{}:{}:{letters}", identity.scheme, identity.id)
}

fn list_of(list: &Value) -> Option<Vec<Access>> {
    let list: Option<Vec<Access>> = list.as_array()?.iter().map(|text| access_of(text.as_str()?)).collect();
    auth::resolve(&list?, &[]).ok()
}

fn access_of(text: &str) -> Option<Access> {
    let (scheme, rest) = text.split_once(':')?;
    let (id, letters) = rest.rsplit_once(':')?;
    let add = |bits: i32, letter: char| Some(bits | LETTERS.iter().find(|(_, known)| *known == letter)?.0);
    let permissions = letters.parse().ok().or_else(|| letters.chars().try_fold(0, add))?;
    Some(Access { permissions, identity: Identity::new(scheme, id) })
}
