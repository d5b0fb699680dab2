//! The clients of a round. Each is a thread that does one job, usually again and again.

mod contention;
mod election;
mod formats;
mod operator;
mod reader;
mod watcher;
mod writer;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::configuration::{self, Rule, USERS};
use super::data::Collection;
use super::findings::Property;
use super::history::History;
use super::session::Session;
use super::stage::Shared;
use super::tally::Count;
use crate::clock::{Deadline, poll};
use crate::error::Error;
use crate::rng::SeededRng;
pub(super) use formats::METADATA;
pub(super) use reader::list_all;
pub(super) use writer::{check_service, load, write_markers};

/// The least numbers of races (`Job::Elect`) and of deletions (`Job::Operate`) that a run checks.
const BALLOTS_MIN: u64 = 48;
const CASCADES_MIN: u64 = 8;

/// What a client does. An unnamed `usize` is the index of a collection.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Job {
    /// Writes any object with any verb.
    Write(usize),
    /// Writes one object with one verb.
    HotLoop(usize),
    /// Gets and lists, in any format.
    Read(usize),
    /// Sends the same list as the other clients with this job, as controllers do after a restart.
    Herd(usize),
    /// Lists and watches, as an informer does.
    Watch(usize),
    /// Patches an object that other clients patch too.
    Contend(usize),
    /// Creates and deletes objects under a small quota.
    UseQuota,
    /// Writes the next generation of a rule, and waits until it is in force.
    Change(Rule),
    /// Tests which generation of a rule is in force.
    Probe(Rule),
    /// Changes configuration that must make no difference to any other client.
    Churn,
    /// Lets several candidates write one object with a precondition, as leader election does.
    Elect,
    /// Creates and deletes objects that have owners, finalizers and a status.
    Operate,
    /// Sends only writes that are rejected.
    BeRejected,
    /// Installs and deletes packages, once in a round.
    Install { packages: usize },
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Client {
    pub(crate) job: Job,
    /// An index into `USERS`, modulo its length.
    pub(crate) user: usize,
    /// The shortest time from one action to the next.
    pub(crate) pause: Duration,
}

/// What the clients of one round share.
pub(super) struct Round<'a> {
    pub(super) number: u64,
    pub(super) begun: Instant,
    pub(super) histories: &'a [Mutex<History>],
    /// The acknowledged value of each label that contending clients count up.
    pub(super) counters: Mutex<BTreeMap<String, u64>>,
    /// Tells all clients except the watchers to stop.
    pub(super) stop: AtomicBool,
    /// When the round ended, which is after its last write. `None` until then.
    pub(super) ended: Mutex<Option<Instant>>,
}

/// A client whose job concerns one collection.
struct Worker<'a, 's> {
    session: &'a mut Session<'s>,
    rng: &'a mut SeededRng,
    collection: &'a Collection,
    history: &'a Mutex<History>,
}

impl Client {
    pub(super) fn run(&self, shared: &Shared, round: &Round<'_>, mut rng: SeededRng) {
        let replica = rng.index(shared.scenario.setup.replicas());
        let session = &mut Session::new(shared, USERS[self.user % USERS.len()], replica);
        // A random number that is fixed for the round. It picks a hot loop's verb, and names a
        // contending client's label.
        let client_seed = rng.below(u64::MAX);
        let is_stopped = || round.stop.load(Ordering::Relaxed);
        let report = |why| shared.report(Property::Responds, format!("{:?}", self.job), why);

        while !is_stopped() {
            // Pause while the replica is down: building large requests would take CPU time from
            // its restart.
            if shared.addresses.target(session.replica).is_none()
                && !matches!(self.job, Job::Watch(_))
            {
                std::thread::sleep(Duration::from_millis(20));
                continue;
            }

            let next = Deadline::after(self.pause);
            let rng = &mut rng;
            match self.job {
                Job::Write(at) => Worker::new(session, rng, round, at).write_any(),
                Job::HotLoop(at) => Worker::new(session, rng, round, at).write_again(client_seed),
                Job::Read(at) => Worker::new(session, rng, round, at).read_any(),
                Job::Herd(at) => Worker::new(session, rng, round, at).list_in_herd(round),
                Job::Watch(at) => {
                    return Worker::new(session, rng, round, at).inform(round, self.pause);
                }
                Job::Contend(at) => {
                    Worker::new(session, rng, round, at).contend(round, client_seed);
                }
                Job::UseQuota => contention::use_quota(session, rng),
                Job::Change(rule) => configuration::change(shared, rule, rng),
                Job::Probe(rule) => configuration::probe_any(session, rule, rng),
                Job::Churn => configuration::churn(shared, rng),
                Job::Elect => election::elect(session, rng).unwrap_or_else(report),
                Job::Operate => operator::operate(session, rng).unwrap_or_else(report),
                Job::BeRejected => operator::be_rejected(session, rng),
                Job::Install { packages } => {
                    configuration::install_and_delete(shared, packages, rng).unwrap_or_else(report);
                    return shared.tally.add(Count::Installations, 1);
                }
            }
            poll(next.left(), Duration::from_millis(100), || is_stopped().then_some(()));
        }
    }
}

/// Runs more races and deletions, without other clients, if the rounds had no time for
/// `BALLOTS_MIN` and `CASCADES_MIN` of them.
pub(super) fn catch_up(shared: &Shared, rng: &mut SeededRng) -> Result<(), Error> {
    type Action = fn(&mut Session<'_>, &mut SeededRng) -> Result<(), Error>;
    let goals: [(Action, _, _, _); 2] = [
        (election::elect, Count::Ballots, BALLOTS_MIN, Property::Conditional),
        (operator::operate, Count::Cascades, CASCADES_MIN, Property::Deleted),
    ];
    let mut session = Session::new(shared, USERS[0], 0);
    for (act, count, least, property) in goals {
        let needs_more =
            || shared.tally.get(count) < least && shared.tally.get(Count::Violations) == 0;
        // Attempts are limited instead of time, so a slow machine only takes longer.
        for _ in (0..least).take_while(|_| needs_more()) {
            act(&mut session, rng)?;
        }
        if needs_more() {
            shared.report(property, "too few could be judged", &shared.tally);
        }
    }
    Ok(())
}

impl<'a, 's: 'a> Worker<'a, 's> {
    fn new(
        session: &'a mut Session<'s>,
        rng: &'a mut SeededRng,
        round: &'a Round<'_>,
        at: usize,
    ) -> Self {
        let collection = &session.shared.scenario.collections[at];
        Self { session, rng, collection, history: &round.histories[at] }
    }

    fn api_version(&mut self) -> &'static str {
        self.rng.pick::<&str>(self.collection.kind.api_versions())
    }
}
