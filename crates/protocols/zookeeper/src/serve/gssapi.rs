//! Kerberos logins of a connection, with the replay caches of the member and of the cluster.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use frontend::view::Problem;
use kerberos::{Accepted, Cause, Handshake, Progress, RANDOM_BYTES, Refusal, Replays, Stamp};
use node::StreamId;
use ring::rand::{SecureRandom as _, SystemRandom};
use tracing::info;

use super::authentication::Verdict;
use super::client::Client;
use super::credentials::SaslLogin;
use super::shared::Shared;
use crate::auth::SASL;
use crate::auth::gssapi::Naming;
use crate::command::{Command, CommandReply};
use crate::error::Code;
use crate::labels::KERBEROS_LOGINS;
use crate::prepare::PROTOCOL;
use crate::settings::ZooKeeperOptions;
use crate::tables::logins;
use crate::wire::Identity;

/// The first byte of each first token of GSS-API. DIGEST-MD5 begins with an empty token.
pub(super) const FIRST_BYTE: u8 = 0x60;

/// How long `status` reports a refused ticket.
const PROBLEM_DURATION: Duration = Duration::from_secs(300);

/// From this difference on, a client's clock counts as ahead.
const AHEAD_MIN: Duration = Duration::from_secs(1);

/// What the logins of one member share.
pub(crate) struct KerberosLogins {
    naming: Naming,
    /// Alone it guards the logins that no leader records.
    replays: Mutex<Replays>,
    /// The last refusal that keys, clocks or the replay cache caused.
    misconfigured: Mutex<Option<(Instant, Cause)>>,
}

impl KerberosLogins {
    pub(super) fn new(options: &ZooKeeperOptions) -> KerberosLogins {
        let naming = Naming::new(options).expect("the options were checked");
        KerberosLogins { naming, replays: Mutex::default(), misconfigured: Mutex::default() }
    }

    pub(crate) fn problem(&self, now: Instant) -> Problem {
        let mut problem = Problem { lists_causes: true, ..KERBEROS_LOGINS.warning().local() };
        if let Some((_, cause)) = lock(&self.misconfigured).as_ref().filter(|(at, _)| now < *at + PROBLEM_DURATION) {
            problem.add(|| cause.to_string());
        }
        problem
    }
}

impl Client {
    /// Answers the token with the client's ticket.
    pub(super) async fn begin_kerberos(&mut self, xid: i32, token: &[u8]) -> Verdict {
        let shared = Arc::clone(self.shared());
        let Some(keytab) = &shared.options.kerberos_keytab else {
            self.refuse_sasl(xid, "Kerberos is off: set zookeeper.kerberos_keytab_file");
            return Verdict::None;
        };

        let mut random = [0; RANDOM_BYTES];
        SystemRandom::new().fill(&mut random).expect("the operating system has random numbers");
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let skew = shared.options.kerberos_clock_skew;
        let Accepted { client, service_realm, stamp, answer, handshake } =
            match kerberos::accept(&keytab.get(), token, now, skew, &random) {
                Ok(accepted) => accepted,
                Err(Refusal { client, cause }) => {
                    return self.refuse_kerberos(
                        xid,
                        client.map(|client| Identity::new(SASL, &client.to_string())),
                        cause,
                    );
                }
            };

        let identity = shared.kerberos.naming.identity(&client, &service_realm);
        let is_read_only = self.is_read_only();
        match self.keep_alive_during(admit(&shared, stamp, now, is_read_only)).await {
            Ok(Ok(())) => {
                self.credentials.suspend_sasl(SaslLogin::Kerberos(Box::new((identity, handshake))));
                self.answer_sasl(xid, Some(&answer));
            }
            Ok(Err(cause)) => return self.refuse_kerberos(xid, Some(identity), cause),
            // A refusal would make the client give up. Without an answer it connects again.
            Err(error) => {
                info!(session = %self.session(), %error, "Kerberos login interrupted: the leader has not recorded it");
                self.close("a Kerberos login was interrupted");
            }
        }
        Verdict::None
    }

    /// Answers a later token.
    pub(super) fn continue_kerberos(
        &mut self,
        xid: i32,
        mut login: Box<(Identity, Handshake)>,
        token: &[u8],
    ) -> Verdict {
        match login.1.step(token) {
            Ok(Progress::Challenge(challenge)) => {
                self.credentials.suspend_sasl(SaslLogin::Kerberos(login));
                self.answer_sasl(xid, Some(&challenge));
                Verdict::None
            }
            Ok(Progress::Done) => self.finish_sasl(xid, login.0, None),
            Err(cause) => self.refuse_kerberos(xid, Some(login.0), cause),
        }
    }

    fn refuse_kerberos(&mut self, xid: i32, known: Option<Identity>, cause: Cause) -> Verdict {
        let user = known.map(|identity| identity.user());
        self.refuse_sasl(xid, &user.as_ref().map_or_else(|| cause.to_string(), |user| format!("{user}: {cause}")));
        if !matches!(cause, Cause::Invalid(_) | Cause::Expired(_)) {
            *lock(&self.shared().kerberos.misconfigured) = Some((Instant::now(), cause));
        }
        Verdict::Wrong(user)
    }
}

/// Refuses a login that a member has seen. Members may share a principal, and they restart, so the leader records it.
async fn admit(shared: &Shared, stamp: Stamp, now: Duration, is_read_only: bool) -> anyhow::Result<Result<(), Cause>> {
    let capacity = shared.options.kerberos_replay_entries;
    let expired = Stamp::first_at(now.saturating_sub(shared.options.kerberos_clock_skew));
    {
        let view = shared.handle.view();
        let mut replays = lock(&shared.kerberos.replays);
        // A full cache refuses all that is older than its entries. So a cache full of future times would lock out every client.
        let ahead = Stamp::first_at(now + AHEAD_MIN);
        let half = capacity / 2;
        if stamp >= ahead && (logins::count_from(&view.state, ahead) >= half || replays.has_from(ahead, half)) {
            return Ok(Err(Cause::TooManyAhead));
        }
        if !logins::is_new(&view.state, stamp) || !replays.admit(stamp, expired, capacity) {
            return Ok(Err(Cause::Replay));
        }
    }

    if is_read_only {
        return Ok(Ok(()));
    }
    let recorded =
        shared.handle.submit(PROTOCOL, StreamId::NONE, Command::RecordLogin { stamp, expired, capacity }.encode());
    let reply = tokio::time::timeout(shared.options.receive_timeout, recorded).await??;
    let is_replay = CommandReply::decode(&reply.bytes)?.code == Code::AuthFailed.number();
    Ok(if is_replay { Err(Cause::Replay) } else { Ok(()) })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
