//! Counts the reads and writes inside transactions. Kubernetes writes in transactions only.

use std::sync::atomic::Ordering;

use super::Metrics;
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::response_op::Response;
use crate::wire::etcdserverpb::{PutRequest, TxnRequest, TxnResponse};

/// Operations that were carried out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Operations {
    ranges: u64,
    puts: u64,
    deletes: u64,
    put_bytes: u64,
}

impl Operations {
    /// Adds those of the branch that was taken. How deep branches stand in each other was checked with the request.
    fn add(&mut self, request: &TxnRequest, response: &TxnResponse) {
        let branch = if response.succeeded { &request.success } else { &request.failure };
        for (operation, answer) in branch.iter().zip(&response.responses) {
            match (&operation.request, &answer.response) {
                (Some(Request::RequestRange(_)), _) => self.ranges += 1,
                (Some(Request::RequestPut(put)), _) => {
                    self.puts += 1;
                    self.put_bytes += bytes(put);
                }
                (Some(Request::RequestDeleteRange(_)), _) => self.deletes += 1,
                (Some(Request::RequestTxn(request)), Some(Response::ResponseTxn(response))) => {
                    self.add(request, response);
                }
                _ => {}
            }
        }
    }
}

fn bytes(put: &PutRequest) -> u64 {
    (put.key.len() + put.value.len()) as u64
}

impl Metrics {
    /// A put was asked for.
    pub(crate) fn put(&self, request: &PutRequest) {
        Metrics::add(&self.puts);
        self.put_bytes.fetch_add(bytes(request), Ordering::Relaxed);
    }

    /// A transaction was carried out. One of a single operation counts as that.
    pub(crate) fn transaction(&self, request: &TxnRequest, response: &TxnResponse) {
        let mut operations = Operations::default();
        operations.add(request, response);
        let Operations { ranges, puts, deletes, put_bytes } = operations;
        let together = u64::from(ranges + puts + deletes > 1);
        for (counter, count) in [
            (&self.ranges, ranges),
            (&self.puts, puts),
            (&self.deletes, deletes),
            (&self.put_bytes, put_bytes),
            (&self.transactions, together),
        ] {
            counter.fetch_add(count, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::etcdserverpb::{DeleteRangeRequest, RangeRequest, RequestOp, ResponseOp};

    #[test]
    fn the_branch_that_was_taken_counts() {
        let operation = |request| RequestOp { request: Some(request) };
        let put = || {
            operation(Request::RequestPut(PutRequest { key: "ab".into(), value: "c".into(), ..PutRequest::default() }))
        };
        let range = operation(Request::RequestRange(RangeRequest::default()));
        let delete = operation(Request::RequestDeleteRange(DeleteRangeRequest::default()));
        let inner = TxnRequest { success: vec![delete], failure: vec![put(), put()], ..TxnRequest::default() };
        let nested = operation(Request::RequestTxn(inner));
        let request = TxnRequest { success: vec![put()], failure: vec![range, nested], ..TxnRequest::default() };
        let answered = |succeeded, responses| TxnResponse { succeeded, responses, ..TxnResponse::default() };
        let plain = ResponseOp::default;
        let nested = ResponseOp { response: Some(Response::ResponseTxn(answered(false, vec![plain(), plain()]))) };

        let metrics = Metrics::default();
        let now = || {
            let counters =
                [&metrics.ranges, &metrics.puts, &metrics.deletes, &metrics.transactions, &metrics.put_bytes];
            counters.map(|counter| counter.load(Ordering::Relaxed))
        };
        metrics.transaction(&request, &answered(true, vec![plain()]));
        assert_eq!(now(), [0, 1, 0, 0, 3], "one operation is no transaction");
        metrics.transaction(&request, &answered(false, vec![plain(), nested]));
        assert_eq!(now(), [1, 3, 0, 1, 9]);
    }
}
