//! The description of this protocol for the program: its names, its settings, and its start. Knows no line that clients send.

use std::sync::Arc;

use frontend::{BoxFuture, Ensemble, FrontEnd, FrontEndError, OpenContext, OpenedFrontEnd};
use node::Protocol;
use settings::{KIB, Keys, Kind, Number, Presence, Section, key};

use crate::prepare::Counter;
use crate::serve::Service;

/// The protocol, for the program's list.
pub static FRONT_END: CounterFrontEnd = CounterFrontEnd;

/// Describes this protocol.
pub struct CounterFrontEnd;

/// The section `[counter]`.
#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) connections: usize,
    pub(crate) line_bytes: usize,
    pub(crate) watches: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { connections: 10_000, line_bytes: 1024, watches: 1000 }
    }
}

const KEYS: Keys<Settings> = &[&[
    key(
        "counter.connections",
        Kind::Count(Number::Word(|settings| &mut settings.connections), 1, 1_000_000),
        Presence::Default,
        "Connections of clients at a time.",
    ),
    key(
        "counter.line_bytes",
        Kind::Bytes(Number::Word(|settings| &mut settings.line_bytes), 64, 64 * KIB),
        Presence::Default,
        "Longest line of a client.",
    ),
    key(
        "counter.watches",
        Kind::Count(Number::Word(|settings| &mut settings.watches), 1, 1_000_000),
        Presence::Default,
        "Watches of one connection.",
    ),
]];

impl FrontEnd for CounterFrontEnd {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn title(&self) -> &'static str {
        "Counter"
    }

    fn port(&self) -> u16 {
        7290
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client)
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn protocol(&self, _: &Section) -> Arc<dyn Protocol> {
        Arc::new(Counter)
    }

    fn open<'a>(&'a self, opening: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async {
            let settings = opening.settings.values::<Settings>().clone();
            Ok(Box::new(Service { ports: opening.ports, settings }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let first = ensemble.addresses.split(',').next().unwrap_or_default();
        format!("echo add visits 1 | nc -N {}", first.replace(':', " "))
    }
}
