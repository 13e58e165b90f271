//! The options of the member's admin address, as they follow from the configuration.

use std::sync::Arc;

use frontend::FrontEnd;
use settings::Mark;

use super::deferred_start;
use super::open_files::OpenFiles;
use super::scopes::Scopes;
use crate::config::{self, Configuration, Keyed as _};
use crate::protocols::{FRONT_ENDS, protocol_id};

pub(super) fn admin_options(
    configuration: &Arc<Configuration>,
    scopes: &Scopes,
    encryption: Option<node::Encryption>,
    access: admin::AccessOptions,
    stop: &admin::StopState,
) -> admin::Options {
    let addresses = configuration.members.iter().map(|member| &member.addresses).chain([&configuration.listen]);
    let hosts = addresses.flat_map(|addresses| addresses.values()).chain(&configuration.admin_hosts);

    let protocol = |front_end: &&'static FrontEnd| {
        let id = protocol_id(front_end);
        admin::ProtocolOptions {
            front_end,
            id,
            scope: Arc::clone(scopes.of(id)),
            is_served: configuration.served().any(|served| served.name == front_end.name),
            awaits_import: deferred_start::awaits(configuration, front_end),
        }
    };
    let service = |(service, scope): &(&'static frontend::Service, _)| admin::ServiceOptions {
        service,
        scope: Arc::clone(scope),
    };

    admin::Options {
        member: configuration.member.clone(),
        ensemble: configuration.ensemble.clone(),
        encryption,
        hosts: hosts.chain(&configuration.console.listen).cloned().collect(),
        anonymous_role: configuration.stranger_role(),
        access,
        timeout: configuration.clients.first_byte_timeout,
        protocols: FRONT_ENDS.iter().map(protocol).collect(),
        services: scopes.services.iter().map(service).collect(),
        import_scope: Arc::clone(&scopes.import),
        connection_limit: scopes.connections.limit(),
        open_files: || {
            let OpenFiles { open, limit } = OpenFiles::now();
            (open, limit)
        },
        is_key: |name| Configuration::find(name).is_some(),
        host: host_options(configuration, stop),
    }
}

fn certificate_files(configuration: &Configuration) -> Vec<admin::CertificateFile> {
    let file = |(key, file): (String, String)| {
        let has_authorities = Configuration::is_marked(&key, Mark::Authorities);
        let is_certificate = has_authorities || Configuration::is_marked(&key, Mark::Certificate);
        is_certificate.then(|| admin::CertificateFile { key, path: configuration.base.join(file), has_authorities })
    };
    config::common(configuration).into_iter().filter_map(file).collect()
}

fn host_options(configuration: &Arc<Configuration>, stop: &admin::StopState) -> admin::HostOptions {
    admin::HostOptions {
        data: configuration.data_folder(),
        certificates: certificate_files(configuration),
        members: configuration.sources(),
        zones: configuration.zones(),
        memory_bytes: configuration.limits.memory_bytes,
        short_memory_bytes: Some(configuration.adaptive_limits().short_memory_bytes()),
        learner_limit: configuration.limits.learners,
        backup: configuration.backup_options(),
        template: Some(Arc::clone(configuration) as Arc<dyn admin::Template>),
        settings: Some(Arc::clone(configuration) as Arc<dyn admin::Settings>),
        stop: stop.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_certificates_of_outgoing_connections_are_watched_too() {
        let expected = [
            ("backup.s3_authorities", true),
            ("eureka.peer_tls_certificate", false),
            ("kafka.broker_tls_authorities", true),
            ("peers.tls_certificate", false),
            ("sentinel.server_tls_certificate", false),
            ("tls.client_authorities", true),
        ];
        let mut configuration = Configuration::default();
        for key in expected.iter().map(|(key, _)| *key).chain(["kafka.broker_tls_key"]) {
            configuration.read(key, "a.pem").unwrap();
        }
        let files = certificate_files(&configuration);
        let watched: Vec<_> = files.iter().map(|file| (file.key.as_str(), file.has_authorities)).collect();
        assert_eq!(watched, expected);
    }
}
