//! Pages Clients and Slow requests, over all members.

pub(super) mod answers;
mod clients;
mod ending;
mod slow;
mod sums;
#[cfg(test)]
mod tests;

use std::time::Duration;

use admin::activity::{SlowReport, TalkersReport};

use self::answers::Answers;
use crate::{Need, Routes};

/// Both pages are rendered again at this interval.
const REFRESH: Duration = Duration::from_secs(2);

/// The members' last answers for both pages.
#[derive(Default)]
pub(crate) struct Reports {
    talkers: Answers<TalkersReport>,
    slow: Answers<SlowReport>,
}

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("clients", Need::Reader, clients::show);
    routes.page("connection", Need::Operator, ending::preview);
    routes.change("connection-ended", Need::Operator, ending::end);
    routes.page("slow", Need::Reader, slow::show);
}
