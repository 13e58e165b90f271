//! Clients that close their side while the server still works on their requests.
//!
//! A client may send requests and close at once, so they still run and get their replies. But a client also closes when
//! it gives up. Its writes must then not wait for the next leader, because they would overwrite its later ones.

use crate::Handle;

impl Handle {
    /// Records that this handle's client has closed its side. Each of its [`Pending`](crate::Pending) requests is
    /// abandoned when it is next polled.
    pub fn note_client_left(&self) {
        if let Some(meter) = self.meter() {
            meter.left_under.get_or_init(|| self.serving_term());
        }
    }

    /// Whether the server may begin the client's next request. Those of a client that has left run only under the leader
    /// that served at that moment.
    #[must_use]
    pub fn may_serve_next_request(&self) -> bool {
        match self.meter().and_then(|meter| meter.left_under.get()) {
            Some(&term) => term.is_some() && term == self.serving_term(),
            None => true,
        }
    }

    fn serving_term(&self) -> Option<u64> {
        let status = self.status();
        status.can_read.then_some(status.term)
    }
}
