//! Features that the survey lacks, because they need a server of their own or are commands.

mod admission;
mod commands;
mod reads;
mod starts;
mod writes;

use std::time::Duration;

use super::markdown::{self, cell};
use super::session::Session;
use super::shape::Shape;
use super::side::{Side, Started};
use super::{Failures, Mode, Print, Shapes, stored, survey};
use crate::bench::common::{USER, median};
use crate::error::Error;
use crate::harness::all_at_once;

/// The value of `--stored` for which the rows' counts are given.
const USUAL_SIZE: usize = 1_000;

/// One row of the report.
struct Feature {
    /// Ends with the unit. `{}` stands for the count.
    name: &'static str,
    count: usize,
    /// Whether kube-apiserver has this feature too.
    has_baseline: bool,
    measure: fn(&Trial<'_>) -> Result<f64, Error>,
}

impl Feature {
    fn new(
        name: &'static str,
        count: usize,
        measure: fn(&Trial<'_>) -> Result<f64, Error>,
    ) -> Self {
        Self { name, count, has_baseline: true, measure }
    }

    fn without_baseline(self) -> Self {
        Self { has_baseline: false, ..self }
    }
}

impl Shapes {
    /// Measures each feature on each server. Every measurement gets a new server.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a request or a command fails.
    pub fn features(&self, print: Print) -> Result<(), Error> {
        let mut sides = self.own_sides(&[Mode::Default])?;
        sides.extend(self.reference_side());

        let features =
            [reads::all(), writes::all(), admission::all(), starts::all(), commands::all()];
        let features = features.into_iter().flatten().map(|feature| {
            let count = (feature.count * self.objects).div_ceil(USUAL_SIZE);
            (feature.name.replace("{}", &count.to_string()), count, feature)
        });

        let mut failures = Failures::default();
        let mut rows = Vec::new();
        for (name, count, feature) in self.select(features.collect(), |(name, ..)| name)? {
            let mut row = vec![name.clone()];
            for side in &sides {
                row.push(if feature.has_baseline || side.own_binary().is_some() {
                    let outcome = (feature.measure)(&Trial { settings: self, side, count });
                    cell(failures.note(&name, &side.name, outcome))
                } else {
                    "none".to_owned()
                });
            }
            rows.push(row);
        }

        let header = std::iter::once("feature").chain(sides.iter().map(|side| side.name.as_str()));
        let title = "Features. A time is CPU time, with etcd's, unless its row says wall-clock.";
        print(&markdown::table(title, &header.collect::<Vec<_>>(), &rows));
        failures.into_result()
    }
}

/// The measurement of one feature on one server.
struct Trial<'a> {
    settings: &'a Shapes,
    side: &'a Side,
    count: usize,
}

impl<'a> Trial<'a> {
    /// Starts a server that has the survey's users and CRDs, but none of its objects.
    fn start(&self, flags: &[String]) -> Result<Started<'a>, Error> {
        let server = self.side.start_with(flags)?;
        stored::prepare(&server.running, [], 0)?;
        Ok(server)
    }

    /// Creates as many objects as the row's name says.
    fn fill(
        &self,
        server: &Started<'_>,
        path: &str,
        object: impl Fn(usize) -> serde_json::Value + Sync,
    ) -> Result<(), Error> {
        let target = server.running.target();
        let connections = self.settings.connections;
        let outcomes = all_at_once(0..connections, |first| {
            let mut session = Session::new(target, "admin", first);
            let mut numbers = (first..self.count).step_by(connections);
            numbers.try_for_each(|number| session.create(path, &object(number)))
        });
        outcomes.into_iter().collect()
    }

    /// The median milliseconds of CPU time for requests that are repeated.
    fn repeated(
        &self,
        server: &Started<'_>,
        send: impl Fn(&mut Session) -> Result<(), Error> + Sync + 'static,
    ) -> Result<f64, Error> {
        let shape = Shape::new("", send);
        let mut session = Session::new(server.running.target(), USER, 0);
        shape.check(&mut session)?;
        survey::wait_until_idle(&server.running, self.each())?;
        let run = |_| survey::cost(&shape, &server.running, &mut session, self.each());
        (0..self.settings.runs.get()).map(run).collect::<Result<_, _>>().map(median)
    }

    /// The milliseconds of CPU time for requests that are sent once.
    fn once(
        &self,
        server: &Started<'_>,
        send: impl FnOnce(&mut Session) -> Result<(), Error>,
    ) -> Result<f64, Error> {
        let mut session = Session::new(server.running.target(), USER, 0);
        session.checks_bodies = true;
        survey::wait_until_idle(&server.running, self.each())?;
        let stopwatch = server.running.stopwatch()?;
        send(&mut session)?;
        Ok(stopwatch.used()?.as_secs_f64() * 1_000.0)
    }

    fn each(&self) -> Duration {
        self.settings.each.unwrap_or(survey::EACH)
    }
}
