//! The balance of gRPC clients: members ask each other for their loads, and tell clients to move.

mod plan;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::{PeerAnswer, Topic};
use plumbing::address::HostPort;
use prost::Message;
use tracing::info;

use self::plan::{Balancer, SLACK};
use super::Shared;
use super::grpc::Session;
use crate::metrics::Machine;
use crate::tables::PROTOCOL;

/// A [`Question`], whose answer is a [`Load`].
const TOPIC: Topic = Topic { protocol: PROTOCOL, number: 0 };
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// These clients register and listen again within seconds of a move. Others may miss changes for a minute.
const PROMPT_CLIENTS: [&str; 2] = ["Nacos-Java-Client", "Nacos-Go-Client"];

/// With a shorter `nacos.session_timeout`, instances could expire while their client moves.
const SESSION_TIMEOUT_MIN: Duration = Duration::from_secs(10);

#[derive(Message)]
struct Question {
    #[prost(message, repeated, tag = "1")]
    moves: Vec<Move>,
}

#[derive(Message)]
struct Move {
    /// The run of the member that has the clients.
    #[prost(uint64, tag = "1")]
    from: u64,
    /// The address of their next member.
    #[prost(string, tag = "2")]
    to: String,
    #[prost(uint64, tag = "3")]
    clients: u64,
}

/// The figures of one member.
#[derive(Message)]
pub(super) struct Load {
    #[prost(uint64, tag = "1")]
    run: u64,
    #[prost(string, tag = "2")]
    pub(super) address: String,
    #[prost(uint32, tag = "3")]
    clients: u32,
    /// Whether it can take more clients.
    #[prost(bool, tag = "4")]
    is_ready: bool,
    #[prost(double, tag = "5")]
    pub(super) cpu_usage: f64,
    #[prost(double, tag = "6")]
    pub(super) load_average: f64,
}

impl Load {
    pub(super) fn clients(&self) -> usize {
        self.clients as usize
    }
}

/// Answers the other members, and evens out the clients, until the future is dropped.
pub(super) fn run(shared: Arc<Shared>) -> impl Future<Output = ()> {
    let own = Arc::clone(&shared);
    let answers = shared.member.answer_members(TOPIC, move |_, question: Bytes| {
        let load = Question::decode(question).ok().map(|question| answer(&own, &question));
        std::future::ready(load.map(|load| load.encode_to_vec().into()))
    });
    async move {
        tokio::join!(answers, even_out(&shared));
    }
}

fn answer(shared: &Shared, question: &Question) -> Load {
    for Move { to, clients, .. } in question.moves.iter().filter(|one| one.from == shared.run) {
        let to = HostPort::parse(to).map(|to| (to.host, to.port));
        move_clients(shared, usize::try_from(*clients).unwrap_or(usize::MAX), to, |_| true);
    }
    let status = shared.member.status();
    let machine = Machine::read();
    Load {
        run: shared.run,
        address: super::http::own_address(&status).to_owned(),
        clients: u32::try_from(shared.sessions.len()).unwrap_or(u32::MAX),
        is_ready: status.can_read && status.can_commit && !frontend::is_stopping(&shared.shutdown),
        cpu_usage: shared.counters.cpu_usage(&machine),
        load_average: machine.load,
    }
}

async fn ask(shared: &Shared, question: &Question) -> Vec<Load> {
    let answers = shared.member.ask_members(TOPIC, question.encode_to_vec().into(), ANSWER_TIMEOUT).all().await;
    let others = answers.into_values().filter_map(|answer| match answer {
        PeerAnswer::Answered(bytes) => Load::decode(bytes).ok(),
        _ => None,
    });
    std::iter::once(answer(shared, question)).chain(others).collect()
}

/// The loads of the members that answer, this one first.
pub(super) async fn loads(shared: &Shared) -> Vec<Load> {
    ask(shared, &Question::default()).await
}

/// Relieves each member that exceeds the average by more than `factor`, at once. Returns whether all members took part.
pub(super) async fn relieve(shared: &Shared, factor: f64) -> bool {
    let mut loads = loads(shared).await;
    loads.retain(|load| load.is_ready);
    let counts: Vec<usize> = loads.iter().map(Load::clients).collect();
    let moves = plan::moves(&counts, factor).into_iter().map(|(from, to, clients)| Move {
        from: loads[from].run,
        to: loads[to].address.clone(),
        clients: clients as u64,
    });
    let question = Question { moves: moves.collect() };
    let answered = ask(shared, &question).await;
    are_all_ready(shared, &loads) && question.moves.iter().all(|one| answered.iter().any(|load| load.run == one.from))
}

fn are_all_ready(shared: &Shared, loads: &[Load]) -> bool {
    loads.iter().filter(|load| load.is_ready).count() >= super::http::serving(&shared.member.status()).count()
}

/// Names no address, because a client behind a load balancer may not reach it.
async fn even_out(shared: &Shared) {
    let interval = shared.settings.connection.balance_interval;
    let mut balancer = Balancer::default();
    if interval.is_zero() || shared.settings.naming.session_timeout < SESSION_TIMEOUT_MIN {
        return;
    }
    loop {
        tokio::time::sleep(interval).await;
        if shared.sessions.len() <= SLACK {
            continue;
        }
        let loads = loads(shared).await;
        // A client could choose the member that has failed.
        if !are_all_ready(shared, &loads) {
            continue;
        }
        let (runs, counts): (Vec<_>, Vec<_>) = loads.iter().map(|load| (load.run, load.clients())).unzip();
        let is_prompt = |session: &Session| PROMPT_CLIENTS.iter().any(|name| session.client_version.starts_with(name));
        move_clients(shared, balancer.round(runs, &counts), None, is_prompt);
    }
}

/// Takes clients of all ages: those of one application connect together, and may all have a single address.
fn move_clients(shared: &Shared, count: usize, to: Option<(&str, u16)>, may_move: impl Fn(&Session) -> bool) {
    let mut sessions = if count > 0 { shared.sessions.all() } else { return };
    sessions.retain(|session| session.is_movable() && may_move(session));
    let clients = count.min(sessions.len());
    if let Some(step) = sessions.len().checked_div(clients) {
        info!(clients, "this member has more Nacos clients than the others: asking some to move");
        sessions.iter().step_by(step).take(clients).for_each(|session| session.reset(to));
    }
}
