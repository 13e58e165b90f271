//! Data for the admin address and `conclave status`. Changes nothing.

use frontend::view::{Client, Page, Resource, ResourceKind, Summary};
use frontend::{MetricsPage, ProtocolView};

/// The view of one member.
pub(crate) struct PlacementView;

impl ProtocolView for PlacementView {
    fn summary(&self) -> Summary {
        Summary::default()
    }

    fn metrics(&self, _: &mut MetricsPage) {}

    fn kinds(&self) -> &'static [ResourceKind] {
        &[]
    }

    fn resources(&self, _: &str, _: &mut Page<Resource>) {}

    fn clients(&self, _: &mut Page<Client>) {}
}
