//! The index of applications: for each one, its version and the little that lists need without its instances. Renders nothing.

use registry::eureka::{self, Application, Entry, Scope};
use state::State;

use super::fingerprint;

/// Numbers of instances, in the order of [`eureka::Status::ALL`].
pub(super) type Counts = [u64; eureka::Status::ALL.len()];

pub(super) fn count(counts: &mut Counts, entry: &Entry) {
    counts[entry.standing.status() as usize] += 1;
}

/// The virtual addresses of an instance, with or without TLS.
pub(super) fn virtual_addresses(entry: &Entry, is_secure: bool) -> impl Iterator<Item = &str> {
    let registration = &entry.registration;
    let addresses = if is_secure { &registration.secure_vip_address } else { &registration.vip_address };
    addresses.iter().flat_map(|addresses| addresses.split(','))
}

/// An application with at least one row.
pub(super) struct Summary {
    pub(super) application: Application,
    pub(super) instances: usize,
    counts: Counts,
    /// A Bloom filter of its virtual addresses of both kinds, with two bits for each. Clients choose how many there are.
    addresses: u128,
}

fn filter_bits(address: &str) -> u128 {
    let [first, second, ..] = fingerprint(address).to_le_bytes();
    (1 << (first % 128)) | (1 << (second % 128))
}

impl Summary {
    fn read(state: &State, application: Application) -> Summary {
        let entries = eureka::each_entry(state, &application);
        let mut summary = Summary { application, instances: 0, counts: Counts::default(), addresses: 0 };
        for entry in entries {
            summary.instances += 1;
            count(&mut summary.counts, &entry);
            let addresses = virtual_addresses(&entry, false).chain(virtual_addresses(&entry, true));
            summary.addresses = addresses.fold(summary.addresses, |filter, address| filter | filter_bits(address));
        }
        summary
    }
}

/// All applications at one revision.
#[derive(Default)]
pub(super) struct Index {
    revision: Option<u64>,
    /// Sorted by name.
    pub(super) summaries: Vec<Summary>,
    pub(super) counts: Counts,
}

impl Index {
    /// Decodes only the applications that have changed.
    pub(super) fn update(&mut self, state: &State, scope: &Scope) {
        let revision = Some(eureka::revision(state, scope));
        if self.revision == revision {
            return;
        }
        let mut old = std::mem::take(self).summaries.into_iter().peekable();
        let summary_of = |application: Application| {
            while old.next_if(|old| old.application.name < application.name).is_some() {}
            old.next_if(|old| old.application == application).unwrap_or_else(|| Summary::read(state, application))
        };
        let summaries: Vec<Summary> = eureka::applications(state, scope).into_iter().map(summary_of).collect();
        let counts = std::array::from_fn(|status| summaries.iter().map(|summary| summary.counts[status]).sum());
        *self = Index { revision, summaries, counts };
    }

    /// The applications that may have an instance with this virtual address.
    pub(super) fn candidates(&self, address: &str) -> Vec<&Summary> {
        let bits = filter_bits(address);
        self.summaries.iter().filter(|summary| summary.addresses & bits == bits).collect()
    }
}
