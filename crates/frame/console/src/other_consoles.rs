//! Addresses of the other members' consoles, for a page whose own member has stopped answering.
//!
//! The list of members has only admin addresses. A console with an address of its own assumes the same port on the other hosts.

use admin::ADMIN;
use axum::http::header::HOST;
use plumbing::address::{host_part, port_part};

use crate::Context;

/// The name of each other member, and the URL of its console.
pub(crate) fn of(context: &Context) -> Vec<(String, String)> {
    let members = context.admin().members().map(|report| report.members).unwrap_or_default();
    let Some(own) = members.iter().find(|member| member.name == context.admin().member()) else { return Vec::new() };
    let settings = &context.console.settings;
    let asked_port = context.headers.get(HOST).and_then(|host| port_part(host.to_str().ok()?));
    let is_at_admin_address = own.client.get(ADMIN).is_some_and(|address| port_part(address) == asked_port);
    let own_port = settings.addresses().first().and_then(|address| port_part(address));
    let scheme = |is_secure| if is_secure { "https" } else { "http" };

    let others = members.iter().filter(|member| member.name != own.name);
    let consoles = others.filter_map(|member| {
        let host = host_part(&member.peer);
        let origin = match own_port {
            Some(port) if !is_at_admin_address && host != host_part(&own.peer) => {
                format!("{}://{host}:{port}", scheme(!settings.secure_addresses().is_empty()))
            }
            _ => format!("{}://{}", scheme(is_at_admin_address && context.client.is_secure), member.client.get(ADMIN)?),
        };
        Some((member.name.clone(), format!("{origin}/console/")))
    });
    consoles.collect()
}
