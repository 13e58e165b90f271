//! The description of the service for the program: its names, settings, commands and start. Knows no group.

use std::sync::Arc;

use frontend::{FrontEnd, Service, ServiceContext, Serving, wait_for_shutdown};
use settings::Section;

use crate::settings::KEYS;
use crate::view::PlacementView;

/// The service, for the program's list of services.
pub static SERVICE: Placement = Placement;

/// See [`SERVICE`].
pub struct Placement;

impl Service for Placement {
    fn name(&self) -> &'static str {
        "placement"
    }

    fn title(&self) -> &'static str {
        "Placement"
    }

    fn base(&self) -> &'static dyn FrontEnd {
        &etcd::FRONT_END
    }

    fn settings(&self) -> Section {
        Section::new(KEYS)
    }

    fn start(&self, context: ServiceContext<'_>) -> Serving {
        Serving::new(wait_for_shutdown(context.shutdown), Arc::new(PlacementView))
    }
}
