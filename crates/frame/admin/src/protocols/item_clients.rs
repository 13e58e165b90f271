//! `/view/NAME/item-clients`: this member's clients of one item, for the consoles of the other members.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::response::Json;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use frontend::ProtocolView;
use frontend::view::browser::ItemClients;
use serde::{Deserialize, Serialize};

use super::view::Refusal;
use crate::protocols::Unavailable;
use crate::{Admin, Shared};

/// The answer of `/view/NAME/item-clients`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemClientsReport {
    /// The member that answers.
    pub member: String,
    /// Its clients of the item.
    pub clients: ItemClients,
}

impl ItemClientsReport {
    /// The path and the query of the report.
    #[must_use]
    pub fn path(protocol: &str, collection: &str, name: &[u8]) -> String {
        format!("/view/{protocol}/item-clients?collection={collection}&name={}", HEXLOWER.encode(name))
    }

    /// The report of this member. Checks no role.
    pub async fn of(
        admin: &Admin,
        protocol: &str,
        collection: String,
        name: Vec<u8>,
    ) -> Result<ItemClientsReport, Unavailable> {
        let read = move |view: &dyn ProtocolView| view.browser().map(|browser| browser.clients_of(&collection, &name));
        let clients = match admin.call(protocol, read).await {
            // A member without open ports for the protocol has no clients of it.
            Err(Unavailable::NotServed | Unavailable::Starting(_)) => None,
            answer => answer?,
        };
        Ok(ItemClientsReport { member: admin.member().to_owned(), clients: clients.unwrap_or_default() })
    }
}

#[derive(Deserialize)]
pub(crate) struct ItemQuery {
    collection: String,
    /// In hexadecimal.
    name: String,
}

pub(crate) async fn show(
    State(shared): State<Arc<Shared>>,
    Path(protocol): Path<String>,
    Query(query): Query<ItemQuery>,
) -> Result<Json<ItemClientsReport>, Refusal> {
    let invalid = || Refusal::Invalid("invalid name: write its bytes in hexadecimal".to_owned());
    let name = HEXLOWER_PERMISSIVE.decode(query.name.as_bytes()).map_err(|_| invalid())?;
    Ok(Json(ItemClientsReport::of(&shared.admin, &protocol, query.collection, name).await?))
}
