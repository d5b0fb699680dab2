//! The HTTP/2 connections. All clients of a user share one connection to each replica.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::configuration::USERS;
use super::findings::Property;
use super::session::Session;
use crate::clock::Deadline;
use crate::error::Error;
use crate::http::{Address, Multiplexed};

/// The index of the user whose connection has simulated network latency.
pub(super) const DISTANT_USER: usize = 2;
/// The users who use HTTP/2, with the latency of their connections.
const LATENCIES: [(&str, Duration); 2] =
    [(USERS[1], Duration::ZERO), (USERS[DISTANT_USER], Duration::from_millis(40))];
/// A connection that has been unused for longer than this is replaced, because the server may have
/// closed it.
const IDLE_MAX: Duration = Duration::from_secs(30);

struct OpenConnection {
    connection: Arc<Multiplexed>,
    epoch: u64,
    idle: Deadline,
}

#[derive(Default)]
pub(super) struct Connections(Mutex<BTreeMap<(&'static str, usize), OpenConnection>>);

impl Connections {
    /// The latency of a session's HTTP/2 connection, or `None` if the session uses HTTP/1.1.
    pub(super) fn latency(session: &Session<'_>) -> Option<Duration> {
        let (_, latency) = LATENCIES.into_iter().find(|(user, _)| *user == session.user)?;
        session.shared.scenario.has_http_2.then_some(latency)
    }

    /// Returns a session's connection, and opens one if needed. A connection that was closed
    /// without an injected failure is reported and replaced. The caller must read `epoch` before
    /// `address`.
    pub(super) fn of(
        &self,
        session: &Session<'_>,
        address: &Address,
        epoch: u64,
    ) -> Result<Arc<Multiplexed>, Error> {
        let shared = session.shared;
        let key = (session.user, session.replica);
        let mut all = self.0.lock();

        let kept = all.remove(&key).filter(|it| it.epoch == epoch && !it.idle.passed());
        let closed = kept.as_ref().and_then(|it| it.connection.why_closed());
        if let Some(why) = &closed
            && !shared.addresses.has_failed_since(epoch)
        {
            shared.report(Property::Connection, session.user, why);
        }

        let connection = match kept {
            Some(kept) if closed.is_none() => kept.connection,
            _ => {
                let latency = Self::latency(session).unwrap_or_default();
                Arc::new(Multiplexed::connect(address, latency).map_err(Error::io("connecting"))?)
            }
        };

        let idle = Deadline::after(IDLE_MAX);
        all.insert(key, OpenConnection { connection: Arc::clone(&connection), epoch, idle });
        Ok(connection)
    }
}
