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
use crate::budget::{Progress, SMALL_BYTES};
use crate::serve::metering::incomplete;
use crate::serve::transport::log_stalled;
use crate::settings::EtcdOptions;

pub(super) struct Deadlines {
    timer: Pin<Box<Sleep>>,
    is_ticking: bool,
    period: Duration,
    pub(super) ticks: u32,
    pub(super) has_request: bool,
    /// The tick at which a frame or a head began that is not complete.
    pub(super) partial_since: Option<u32>,
    progress: Progress,
}

impl Deadlines {
    pub(super) fn new(options: &EtcdOptions) -> Deadlines {
        let period = (options.receive_timeout / 4).min(options.unread_patience);
        Deadlines {
            timer: Box::pin(sleep(period)),
            is_ticking: true,
            period,
            ticks: 0,
            has_request: false,
            partial_since: None,
            progress: Progress::default(),
        }
    }

    fn restart(&mut self) {
        self.timer.as_mut().reset(Instant::now() + self.period);
        self.is_ticking = true;
    }
}

impl Task {
    /// Ends the calls that are overdue. Ready if the connection must end.
    pub(super) fn keep_deadlines(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if !self.deadlines.is_ticking {
                let is_half_sent = !self.small.is_empty() || self.deadlines.partial_since.is_some();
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
        self.http2.has_waiting() || self.client.account.is_blocked()
    }

    fn tick(&mut self) -> io::Result<()> {
        let (timeout, time_limit) = (self.client.options.receive_timeout, self.client.options.unread_patience);
        self.deadlines.ticks += 1;
        let Deadlines { ticks, period, has_request, partial_since, .. } = self.deadlines;
        // The first tick may come at once.
        let is_overdue = |since: u32| period * (ticks - since - 1) >= timeout;
        if !self.http2.has_room() {
            // The server reads nothing at present, so the client is not late.
            self.deadlines.partial_since = partial_since.map(|_| ticks);
            self.small.values_mut().for_each(|small| small.tick = ticks);
        } else if !has_request && is_overdue(0) || partial_since.is_some_and(is_overdue) {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "no complete request within etcd.receive_timeout"));
        } else {
            let overdue = self.small.iter().filter(|(_, small)| is_overdue(small.tick)).map(|(stream, _)| *stream);
            overdue.collect::<Vec<_>>().into_iter().for_each(|stream| self.refuse(stream, incomplete(timeout)));
        }
        let is_unread = self.is_unread();
        if !self.deadlines.progress.is_stalled(&self.client.account, is_unread, time_limit) {
            return Ok(());
        }
        let (is_blocked, unread) = (self.client.account.is_blocked(), self.http2.waiting_with(SMALL_BYTES));
        if is_blocked || !unread.is_empty() {
            log_stalled(self.socket.client(), time_limit);
        }
        for stream in unread {
            self.http2.reset(stream, ErrorCode::EnhanceYourCalm);
            self.forget(stream);
        }
        if is_blocked { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
    }
}
