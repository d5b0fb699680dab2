//! Measures the latency of kube-controller-manager's requests (the "victim") while a user in
//! another priority level keeps the server busy (the "load").

use std::time::Duration;

use super::form::PROTOBUF;
use super::markdown::{self, FAILED, number};
use super::session::Session;
use super::shape::Shape;
use super::stored::{self, CONTROLLER_MANAGER, LEASES};
use super::{Failures, Mode, Print, Shapes, catalog, loads, objects};
use crate::bench::common::USER;
use crate::bench::report::percentile;
use crate::clock::{Deadline, now};
use crate::error::Error;
use crate::harness::{Running, all_at_once, join};

/// How long each load lasts by default.
const EACH: Duration = Duration::from_millis(2_500);

/// Several connections renew Leases, so that some share a server thread with the load.
const RENEWING_CONNECTIONS: usize = 4;

/// The pause after each request of the victim, and after a failed request of the load.
const PAUSE: Duration = Duration::from_millis(50);

/// The latencies and errors of the requests of one or more sessions.
#[derive(Default)]
struct RequestTally {
    /// The latencies of all requests, including failed ones. Sorted once all sessions have ended.
    times: Vec<Duration>,
    errors: Vec<Error>,
}

impl RequestTally {
    /// Sends `shape` on each session until `end`, at least once.
    fn of(shape: &Shape, sessions: Vec<Session>, pause: Duration, end: Deadline) -> Self {
        let mut sum = Self::default();
        for tally in all_at_once(sessions, |session| Self::of_one(shape, session, pause, end)) {
            sum.times.extend(tally.times);
            sum.errors.extend(tally.errors);
        }
        sum.times.sort_unstable();
        sum
    }

    fn of_one(shape: &Shape, mut session: Session, pause: Duration, end: Deadline) -> Self {
        let mut tally = Self::default();
        while tally.times.is_empty() || !end.passed() {
            let start = now();
            let outcome = shape.send(&mut session);
            tally.times.push(start.elapsed());
            std::thread::sleep(if outcome.is_ok() { pause } else { PAUSE });
            tally.errors.extend(outcome.err());
        }
        tally
    }

    fn milliseconds(&self, percent: usize) -> f64 {
        percentile(&self.times, percent).as_secs_f64() * 1_000.0
    }
}

/// The result of one load on one server.
struct LoadOutcome {
    victim: RequestTally,
    load: RequestTally,
    /// The time until the load's last response.
    took: Duration,
    peak_kilobytes: u64,
}

impl LoadOutcome {
    const COLUMNS: [&str; 4] = ["refused", "load per second", "load's errors", "peak MB"];

    fn cells(&self) -> [String; 4] {
        let successes = self.load.times.len() - self.load.errors.len();
        [
            self.victim.errors.len().to_string(),
            number(successes as f64 / self.took.as_secs_f64()),
            self.load.errors.len().to_string(),
            (self.peak_kilobytes / 1_024).to_string(),
        ]
    }

    /// The first error of the victim and of the load, as Markdown list items.
    fn notes(&self, row: &str) -> String {
        let tallies = [("refusal", &self.victim), ("error of the load", &self.load)];
        let note = |(what, tally): (&str, &RequestTally)| {
            Some(format!("\n- First {what} in \"{row}\": {}", tally.errors.first()?))
        };
        tallies.into_iter().filter_map(note).collect()
    }
}

impl Shapes {
    /// Measures Lease renewals and large writes under each load, on one server after the other.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a request fails before its load begins.
    pub fn isolation(&self, print: Print) -> Result<(), Error> {
        let modes = [Mode::Default, Mode::Cluster];
        let mut sides = self.own_sides(if self.etcd.is_some() { &modes } else { &modes[..1] })?;
        sides.extend(self.reference_side());

        let beside_writes = loads::beside_large_writes(self.objects).into_iter();
        let beside_renewals = loads::beside_renewals(self.objects).into_iter();
        let rows =
            beside_writes.map(|load| (load, true)).chain(beside_renewals.map(|load| (load, false)));
        let rows = self.select(rows.collect(), |(load, _)| &load.name)?;
        let loads = |wanted| rows.iter().filter(move |row| row.1 == wanted).map(|row| &row.0);

        print(&stored::describe(self.objects));
        let mut failures = Failures::default();
        let mut worst = Vec::new();
        for side in &sides {
            let server = side.start()?;
            stored::prepare(
                &server.running,
                rows.iter().filter_map(|row| row.0.needs),
                self.objects,
            )?;

            let mut run = IsolationRun {
                running: &server.running,
                side: &side.name,
                shapes: self,
                failures: &mut failures,
                print,
            };
            run.create_leases()?;
            run.large_writes(loads(true));
            worst.extend(run.renewals(loads(false)));
        }

        if !worst.is_empty() {
            let header = ["server", "worst load", "99th percentile, ms", "refused under all loads"];
            print(&markdown::table("The worst row of each server", &header, &worst));
        }
        failures.into_result()
    }
}

/// Measures all loads on one server.
struct IsolationRun<'a> {
    running: &'a Running,
    side: &'a str,
    shapes: &'a Shapes,
    failures: &'a mut Failures,
    print: Print,
}

impl IsolationRun<'_> {
    /// Creates the Leases to renew, and checks that victim and load are in different priority
    /// levels.
    fn create_leases(&self) -> Result<(), Error> {
        let mut manager = self.session(CONTROLLER_MANAGER, 0);
        for number in 0..RENEWING_CONNECTIONS {
            manager.create(LEASES, &objects::lease(&format!("leader-{number}")))?;
        }

        let level = |user, path: &str| {
            let head = self.session(user, 0).send(PROTOBUF.request("GET", path))?;
            Ok::<_, Error>(head.header("x-kubernetes-pf-prioritylevel-uid").map(str::to_owned))
        };
        for path in [format!("{LEASES}/leader-0"), format!("{}/reports", stored::CUSTOM_WRITES)] {
            if level(USER, &path)? == level(CONTROLLER_MANAGER, &path)? {
                return Err(Error::Http(format!("both users have one priority level for {path}")));
            }
        }
        Ok(())
    }

    /// Measures Lease renewals under each load, and prints their table. Returns the server's row
    /// for the summary, which names the load with the highest 99th percentile.
    fn renewals<'s>(&mut self, loads: impl Iterator<Item = &'s Shape>) -> Option<Vec<String>> {
        let renewal = Shape::new("renewal", |session| {
            session.remembered = None;
            session.update(&format!("{LEASES}/leader-{}", session.number), PROTOBUF)
        });
        let mut table = LoadTable::new(&["median, ms", "99th percentile, ms"]);
        let mut tails = Vec::new();
        let mut refused = 0;

        for load in loads {
            let victims = self.victims(&renewal, 0..RENEWING_CONNECTIONS);
            let outcome = victims.and_then(|victims| self.under_load(load, &renewal, victims));
            let Some(outcome) = self.failures.note(&load.name, self.side, outcome) else {
                table.push_failed(load);
                continue;
            };
            let tail = outcome.victim.milliseconds(99);
            table.push(load, &[outcome.victim.milliseconds(50), tail], &outcome);
            tails.push((tail, &load.name));
            refused += outcome.victim.errors.len();
        }

        table.print(&format!("Lease renewals, {}", self.side), self.print);
        let (tail, name) = tails.into_iter().max_by(|a, b| a.0.total_cmp(&b.0))?;
        Some(vec![self.side.to_owned(), name.clone(), number(tail), refused.to_string()])
    }

    fn large_writes<'s>(&mut self, loads: impl Iterator<Item = &'s Shape>) {
        let write = catalog::apply_report(self.shapes.objects);
        let mut table =
            LoadTable::new(&["median alone, ms", "median under load, ms", "times as long"]);
        for load in loads {
            let outcome = self.alone_and_under_load(load, &write);
            let Some((alone, outcome)) = self.failures.note(&load.name, self.side, outcome) else {
                table.push_failed(load);
                continue;
            };
            let loaded = outcome.victim.milliseconds(50);
            table.push(load, &[alone, loaded, loaded / alone], &outcome);
        }
        table.print(&format!("Large writes, {}", self.side), self.print);
    }

    fn alone_and_under_load(
        &self,
        load: &Shape,
        write: &Shape,
    ) -> Result<(f64, LoadOutcome), Error> {
        // A session's number selects its object, so give the victim one that the load does not use.
        let victim = || self.victims(write, self.shapes.connections..self.shapes.connections + 1);
        let mut alone = RequestTally::of(write, victim()?, PAUSE, Deadline::after(self.each() / 2));
        match alone.errors.pop() {
            Some(error) => Err(error),
            None => Ok((alone.milliseconds(50), self.under_load(load, write, victim()?)?)),
        }
    }

    /// Sessions that have sent `shape` once, so that their connections are open.
    fn victims(
        &self,
        shape: &Shape,
        numbers: std::ops::Range<usize>,
    ) -> Result<Vec<Session>, Error> {
        let connected = |number| {
            let mut session = self.session(CONTROLLER_MANAGER, number);
            shape.check(&mut session).map(|()| session)
        };
        numbers.map(connected).collect()
    }

    fn under_load(
        &self,
        load: &Shape,
        victim: &Shape,
        victims: Vec<Session>,
    ) -> Result<LoadOutcome, Error> {
        load.check(&mut self.session(USER, 0))?;
        let senders =
            (0..self.shapes.connections).map(|number| self.session(USER, number)).collect();

        self.running.reset_server_peak()?;
        let start = now();
        let end = Deadline::after(self.each());
        let (victim, load) = std::thread::scope(|scope| {
            let load = scope
                .spawn(|| (RequestTally::of(load, senders, Duration::ZERO, end), start.elapsed()));
            // Give the load's first requests time to arrive.
            std::thread::sleep(self.each() / 20);
            (RequestTally::of(victim, victims, PAUSE, end), join(load))
        });

        let (load, took) = load;
        Ok(LoadOutcome {
            victim,
            load,
            took,
            peak_kilobytes: self.running.server_kilobytes("VmHWM"),
        })
    }

    fn session(&self, user: &str, number: usize) -> Session {
        Session::new(self.running.target(), user, number)
    }

    fn each(&self) -> Duration {
        self.shapes.each.unwrap_or(EACH)
    }
}

/// A table with a row for each load: the victim's figures, then the columns of [`LoadOutcome`].
struct LoadTable {
    header: Vec<&'static str>,
    rows: Vec<Vec<String>>,
    notes: String,
}

impl LoadTable {
    fn new(figures: &[&'static str]) -> Self {
        let header = [&["load"], figures, &LoadOutcome::COLUMNS].concat();
        Self { header, rows: Vec::new(), notes: String::new() }
    }

    fn push(&mut self, load: &Shape, figures: &[f64], outcome: &LoadOutcome) {
        let mut row = vec![load.name.clone()];
        row.extend(figures.iter().copied().map(number));
        row.extend(outcome.cells());
        self.rows.push(row);
        self.notes += &outcome.notes(&load.name);
    }

    fn push_failed(&mut self, load: &Shape) {
        let mut row = vec![load.name.clone()];
        row.resize(self.header.len(), FAILED.to_owned());
        self.rows.push(row);
    }

    fn print(&self, title: &str, print: Print) {
        if !self.rows.is_empty() {
            let end = if self.notes.is_empty() { "" } else { "\n" };
            print(&(markdown::table(title, &self.header, &self.rows) + &self.notes + end));
        }
    }
}
