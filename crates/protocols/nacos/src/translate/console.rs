//! The web console, in the place of that of a Nacos server. A stranger gets the role `monitor`, which shows no data.

use settings::translation::{Address, Document, EVERY_INTERFACE, SourceSettings, dual_stack, host_of, on_hosts};

use super::{find, flag};

const ADMIN_PORT: u16 = 7281;
/// Leaves room for the admin ports of several members on one machine.
const TLS_PORT: u16 = 7443;

/// The members are listed and TLS is translated already.
pub(super) fn translate(settings: &SourceSettings, document: &mut Document<'_>) {
    let Some(own) = document.members.iter().position(|member| member.name == document.member) else { return };
    if flag(settings, "nacos.console.ui.enabled", document) == Some(false) {
        return document.put("console.mode", "off");
    }
    if document.has("nacos.tls_client_authorities") {
        let remark =
            "the web console stays closed to other machines, because Nacos asked for certificates. See console.listen";
        return document.remarks.push(remark.to_owned());
    }

    let hosts: Vec<&str> = document.members.iter().map(|member| member.peer.host.as_str()).collect();
    let [admin, encrypted] = [ADMIN_PORT, TLS_PORT].map(|port| on_hosts(&hosts, port).swap_remove(own));
    let stated = find(settings, "server.address").and_then(|setting| host_of(&setting.value));
    let host = stated.as_deref().map_or(EVERY_INTERFACE, dual_stack);

    // The console asks the other members at this address.
    let listened = Address::on(host, admin.port);
    document.put("listen.admin", &listened.to_string());
    document.remarks.push(format!(
        "listen.admin = {listened}: new port, for the web console at http://{admin}/console/. Open it for the other members and for \
         browsers. Without a login, other machines see only status and metrics"
    ));

    let files =
        ["certChainFile", "certPrivateKey"].map(|name| find(settings, &format!("nacos.remote.server.rpc.tls.{name}")));
    match files {
        [Some(certificate), Some(key)] if document.has("nacos.tls_certificate") => {
            for (ours, setting) in [("console.tls_certificate", certificate), ("console.tls_key", key)] {
                document.put(ours, setting.value.strip_prefix("file:").unwrap_or(&setting.value));
            }
            document.put("console.listen", &Address::on(host, encrypted.port).to_string());
            document.remarks.push(format!("console.listen: new port. Log in to the web console at https://{encrypted}/"));
        }
        _ => document.remarks.push(
            "the web console takes passwords only over TLS: see console.listen. Until then, `conclave console` on a member prints a link that logs in"
                .to_owned(),
        ),
    }
}
