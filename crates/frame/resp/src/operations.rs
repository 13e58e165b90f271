//! The parts of a protocol's view that each port with RESP has: clients and metrics.

use frontend::MetricsPage;
use frontend::view::{Client, Page};

use crate::{ClientInfo, Server, Version};

impl Server {
    /// Offers the connections, with the fields `name`, `library`, `resp`, `channels` and `patterns`.
    pub fn list_clients(&self, page: &mut Page<Client>) {
        page.offer_connections(&self.options.member, self.options.protocol, |meter, client| {
            let ClientInfo { name, library, version, channels, patterns, .. } = meter.details()?;
            let client = client.field("name", name.as_str()).field("library", library.as_str());
            let client = client.field("resp", if version == Version::Resp3 { 3_u8 } else { 2 });
            Some(client.field("channels", channels).field("patterns", patterns))
        });
    }

    /// Writes the metrics of the port. Their names begin with `protocol`.
    pub fn write_metrics(&self, protocol: &str, page: &mut MetricsPage) {
        let counts = self.counts();
        page.gauge(&format!("{protocol}_connections"), "Connections of clients.", self.client_count());
        for (name, help, count) in [
            ("commands_total", "Commands of clients.", counts.commands),
            ("errors_total", "Replies that were errors.", counts.errors),
            ("protocol_errors_total", "Connections that were closed for invalid input.", counts.protocol_errors),
            ("failed_logins_total", "Logins with a wrong user or password.", counts.failed_logins),
            ("messages_total", "Messages, counted once for each subscriber.", counts.messages),
            ("slow_subscribers_total", "Subscribers that were closed for a full queue.", counts.slow_subscribers),
        ] {
            page.counter(&format!("{protocol}_{name}"), help, count);
        }
    }
}
