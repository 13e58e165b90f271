//! The deadlines of a connection: for its first request, for half-sent ones, and for answers that its client does not read.
//!
//! One timer ticks while any of them applies, and times are counted in its ticks. So a call needs no timer and no clock.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http2::ErrorCode;
use tokio::time::{Instant, Sleep, sleep};

use super::Task;
use crate::budget::{SMALL_BYTES, StallDetector};
use crate::handler::Handler;
use crate::server::Settings;

pub(super) struct Deadlines {
    timer: Pin<Box<Sleep>>,
    is_ticking: bool,
    period: Duration,
    pub(super) ticks: u32,
    pub(super) has_request: bool,
    /// The tick at which a frame or a head began that is not complete.
    pub(super) partial_since: Option<u32>,
    stall_detector: StallDetector,
}

impl Deadlines {
    pub(super) fn new(options: &Settings) -> Deadlines {
        let period = (options.receive_timeout / 4).min(options.unread_timeout);
        Deadlines {
            timer: Box::pin(sleep(period)),
            is_ticking: true,
            period,
            ticks: 0,
            has_request: false,
            partial_since: None,
            stall_detector: StallDetector::default(),
        }
    }

    fn restart(&mut self) {
        self.timer.as_mut().reset(Instant::now() + self.period);
        self.is_ticking = true;
    }
}

impl<H: Handler> Task<H> {
    /// Ends the calls that are overdue. Ready if the connection must end.
    pub(super) fn poll_deadlines(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if !self.deadlines.is_ticking {
                let is_half_sent = !self.unary_requests.is_empty() || self.deadlines.partial_since.is_some();
                if self.deadlines.has_request && !is_half_sent && !self.is_unread() {
                    return Poll::Pending;
                }
                self.deadlines.restart();
            }
            std::task::ready!(self.deadlines.timer.as_mut().poll(context));
            self.deadlines.is_ticking = false;
            let ticked = self.tick();
            if ticked.is_err() {
                self.http2.close();
            }
            if let Poll::Ready(Err(error)) = self.write(context) {
                return Poll::Ready(Err(error));
            }
            ticked?;
            // Calls may have ended, and their memory is to be released.
            context.waker().wake_by_ref();
        }
    }

    fn is_unread(&self) -> bool {
        self.http2.has_waiting() || self.account.is_blocked()
    }

    fn tick(&mut self) -> io::Result<()> {
        let Settings { section, receive_timeout, unread_timeout, .. } = self.server.settings;
        self.deadlines.ticks += 1;
        let Deadlines { ticks, period, has_request, partial_since, .. } = self.deadlines;

        // The first tick may come at once.
        let is_overdue = |since: u32| period * (ticks - since - 1) >= receive_timeout;
        if !self.http2.has_room() {
            // The server reads nothing at present, so the client is not late.
            self.deadlines.partial_since = partial_since.map(|_| ticks);
            self.unary_requests.values_mut().for_each(|pending| pending.tick = ticks);
        } else if !has_request && is_overdue(0) || partial_since.is_some_and(is_overdue) {
            let error = format!("no complete request within {section}.receive_timeout");
            return Err(io::Error::new(io::ErrorKind::TimedOut, error));
        } else {
            let overdue =
                self.unary_requests.iter().filter(|(_, pending)| is_overdue(pending.tick)).map(|(stream, _)| *stream);
            for stream in overdue.collect::<Vec<_>>() {
                self.account.note_limit(&format!("{section}.receive_timeout"));
                self.refuse(stream, self.server.settings.incomplete.clone());
            }
        }

        let is_unread = self.is_unread();
        if !self.deadlines.stall_detector.is_stalled(&self.account, is_unread, unread_timeout) {
            return Ok(());
        }

        let is_blocked = self.account.is_blocked();
        let unread = self.http2.waiting_with(SMALL_BYTES);
        if is_blocked || !unread.is_empty() {
            self.server.note_stalled(self.socket.meter());
        }
        for stream in unread {
            self.http2.reset(stream, ErrorCode::EnhanceYourCalm);
            self.forget(stream);
        }
        if is_blocked { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
    }
}
