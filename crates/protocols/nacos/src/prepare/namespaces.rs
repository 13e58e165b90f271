//! Decisions about namespaces. As in Nacos, configurations need no namespace and outlive theirs.

use node::Context;
use prost::Message as _;
use state::{LeaseId, Transaction};

use crate::command::{PutNamespace, Verdict};
use crate::tables::NAMESPACES;

pub(super) fn create(context: &Context, transaction: &mut Transaction<'_>, put: &PutNamespace) -> Verdict {
    let id = if put.id.is_empty() { format!("{:016x}", context.random) } else { put.id.clone() };
    if transaction.state().get(NAMESPACES, id.as_bytes()).is_some() {
        return Verdict::Exists;
    }
    if transaction.state().len(NAMESPACES) as u64 >= put.max_namespaces {
        return Verdict::TooMany;
    }
    write(transaction, &id, put)
}

pub(super) fn update(transaction: &mut Transaction<'_>, put: &PutNamespace) -> Verdict {
    if transaction.state().get(NAMESPACES, put.id.as_bytes()).is_none() {
        return Verdict::Absent;
    }
    write(transaction, &put.id, put)
}

pub(super) fn remove(transaction: &mut Transaction<'_>, id: &str) -> Verdict {
    if transaction.delete(NAMESPACES, id.as_bytes()) { Verdict::Done } else { Verdict::Absent }
}

fn write(transaction: &mut Transaction<'_>, id: &str, put: &PutNamespace) -> Verdict {
    let value = put.description.encode_to_vec();
    if id.len() + value.len() > state::MAX_ROW_BYTES {
        return Verdict::TooLarge;
    }
    transaction.put(NAMESPACES, id.as_bytes(), &value, LeaseId::NONE);
    Verdict::Done
}
