//! Quotas of users, clients and addresses (KIP-546).

use std::collections::BTreeSet;
use std::net::IpAddr;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_client_quotas_request::EntryData as Wanted;
use kafka_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use kafka_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};

use super::NAME_BYTES_IN_RECORDS;
use super::decision::Decision;
use crate::error::{ApiError, outcome};
use crate::records::{ClientQuotaRecord, QuotaEntity, Record};
use crate::tables::quota_key;

/// A quota, and the highest value if it has no fractions.
type QuotaSpec = (&'static str, Option<f64>);

const LONG: Option<f64> = Some(i64::MAX as f64);
const INT: Option<f64> = Some(i32::MAX as f64);

const OF_CLIENTS: [QuotaSpec; 4] = [
    ("producer_byte_rate", LONG),
    ("consumer_byte_rate", LONG),
    ("request_percentage", None),
    ("controller_mutation_rate", None),
];
const OF_ADDRESSES: [QuotaSpec; 1] = [("connection_creation_rate", INT)];

impl Decision<'_, '_> {
    pub(super) fn alter_quotas(
        &mut self,
        request: &AlterClientQuotasRequest,
    ) -> Result<AlterClientQuotasResponse, ApiError> {
        let mut answers = Vec::new();
        let mut seen = BTreeSet::new();
        for entry in &request.entries {
            let mut parts: Vec<_> = entry.entity.iter().map(|part| (&part.entity_type, &part.entity_name)).collect();
            parts.sort_unstable();
            let is_repeated = !seen.insert(parts);
            let altered = if is_repeated { Err(invalid("Ignoring duplicate entity")) } else { self.alter_quota(entry) };
            let (code, message) = outcome(&altered);
            self.effects.append_all(altered.into_iter().flatten());

            let entity = entry.entity.iter().map(|part| {
                EntityData::default()
                    .with_entity_type(part.entity_type.clone())
                    .with_entity_name(part.entity_name.clone())
            });
            let answer = EntryData::default().with_entity(entity.collect());
            answers.push(answer.with_error_code(code).with_error_message(message));
        }

        if request.validate_only {
            self.effects.discard_records();
        }
        Ok(AlterClientQuotasResponse::default().with_entries(answers))
    }

    fn alter_quota(&self, wanted: &Wanted) -> Result<Vec<Record>, ApiError> {
        let entity = entity(wanted);
        let known = known_keys(&entity)?;
        let name_bytes: usize = entity.iter().filter_map(|part| part.entity_name.as_ref()).map(String::len).sum();
        if name_bytes * wanted.ops.len() > NAME_BYTES_IN_RECORDS {
            return Err(invalid(format!(
                "The records of the entity have more than {NAME_BYTES_IN_RECORDS} bytes: name fewer quotas."
            )));
        }

        let mut records = Vec::new();
        let mut seen = BTreeSet::new();
        for change in &wanted.ops {
            let key = change.key.to_string();
            if !seen.insert(&change.key) {
                return Err(invalid(format!("Duplicate quota key {key}")));
            }
            if !change.remove {
                check_value(known, &key, change.value)?;
            }

            let value = if change.remove { 0.0 } else { change.value };
            let record = ClientQuotaRecord { entity: entity.clone(), key, value, remove: change.remove };
            let present = self.cluster.tables.quota(&quota_key(&record));
            let changes = match &present {
                Some(present) => change.remove || present.value != value,
                None => !change.remove,
            };
            if changes {
                records.push(record.into());
            }
        }
        Ok(records)
    }
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ResponseError::InvalidRequest, message)
}

fn entity(wanted: &Wanted) -> Vec<QuotaEntity> {
    let parts = wanted.entity.iter().map(|part| QuotaEntity {
        entity_type: part.entity_type.to_string(),
        entity_name: part.entity_name.as_ref().map(ToString::to_string),
    });
    parts.collect()
}

/// The quotas that an entity can have.
fn known_keys(entity: &[QuotaEntity]) -> Result<&'static [QuotaSpec], ApiError> {
    for (place, part) in entity.iter().enumerate() {
        let kind = &*part.entity_type;
        if !matches!(kind, "user" | "client-id" | "ip") {
            return Err(invalid(format!("Unhandled client quota entity type: {kind}")));
        }
        if entity[..place].iter().any(|other| other.entity_type == kind) {
            return Err(invalid(format!("Invalid client quota entity, duplicate entity entry {kind}")));
        }
        if part.entity_name.as_deref() == Some("") {
            return Err(invalid(format!("Empty {kind} not supported")));
        }
        // Brokers resolve the names of hosts. Members don't, and a name that no broker can resolve would harm all of them.
        if let ("ip", Some(address)) = (kind, part.entity_name.as_deref())
            && address.parse::<IpAddr>().is_err()
        {
            return Err(invalid(format!("{address} is not a valid IP address.")));
        }
    }

    match (entity, entity.iter().any(|part| part.entity_type == "ip")) {
        ([], _) => Err(invalid("Invalid empty client quota entity")),
        (_, false) => Ok(&OF_CLIENTS),
        ([_], true) => Ok(&OF_ADDRESSES),
        _ => Err(invalid("Invalid quota entity combination: an IP address stands alone.")),
    }
}

fn check_value(known: &[QuotaSpec], key: &str, value: f64) -> Result<(), ApiError> {
    let Some((_, highest)) = known.iter().find(|(known, _)| *known == key) else {
        return Err(invalid(format!("Invalid configuration key {key}")));
    };
    if !value.is_finite() || value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be a finite number greater than 0")));
    }
    if highest.is_some_and(|highest| value > highest) {
        return Err(invalid(format!("Proposed value for {key} is too large.")));
    }
    if highest.is_some() && value.fract() > 1e-6 {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}
