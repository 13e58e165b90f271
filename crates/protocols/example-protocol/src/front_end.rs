//! The description of this protocol for the program: its names, ports and settings, and its start. Knows no line that clients send.

use std::sync::Arc;

use frontend::{
    BoxFuture, CLIENT_PORT, Ensemble, Explanation, FrontEnd, FrontEndError, NamedPort, OpenContext, OpenedFrontEnd,
    SubjectForm, UnknownSubject,
};
use node::Protocol;
use settings::Section;
use state::State;

use crate::prepare::Counter;
use crate::serve::OpenPorts;
use crate::settings::{KEYS, Settings};

/// The protocol, for the program's list.
pub static FRONT_END: CounterFrontEnd = CounterFrontEnd;

/// Describes this protocol.
pub struct CounterFrontEnd;

impl FrontEnd for CounterFrontEnd {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn title(&self) -> &'static str {
        "Counter"
    }

    fn ports(&self) -> &'static [NamedPort] {
        &[NamedPort { name: CLIENT_PORT, number: 7290 }, NamedPort { name: "watch", number: 8290 }]
    }

    fn sample_client(&self) -> Box<dyn frontend::sample::SampleClient> {
        Box::new(crate::sample::Client)
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn check(&self, settings: &Section) -> Vec<String> {
        settings.values::<Settings>().listener.check(self.name())
    }

    fn protocol(&self, _: &Section) -> Arc<dyn Protocol> {
        Arc::new(Counter)
    }

    fn open<'a>(&'a self, context: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>> {
        Box::pin(async move {
            let settings = context.settings.values::<Settings>().clone();
            let options = settings.listener.open(self.name(), context.base, &[])?;
            Ok(Box::new(OpenPorts { ports: context.ports, settings, options }) as Box<dyn OpenedFrontEnd>)
        })
    }

    fn labels(&self) -> frontend::view::Labels {
        crate::browser::LABELS
    }

    fn subjects(&self) -> &'static [SubjectForm] {
        crate::explain::SUBJECTS
    }

    fn explain(&self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        crate::explain::explain(state, subject)
    }

    fn example(&self, ensemble: &Ensemble<'_>) -> String {
        let first = ensemble.addresses.split(',').next().unwrap_or_default();
        format!("echo add visits 1 | nc -N {}", first.replace(':', " "))
    }
}
