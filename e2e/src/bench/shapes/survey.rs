//! The CPU time of one request of each shape.

use std::time::Duration;

use super::form::TEXT;
use super::markdown::{self, cell, number};
use super::session::Session;
use super::shape::Shape;
use super::side::Started;
use super::{Failures, Mode, Print, Shapes, catalog, stored};
use crate::bench::common::median;
use crate::clock::Deadline;
use crate::error::Error;
use crate::harness::Running;

/// How long each run of a shape lasts by default.
pub(super) const EACH: Duration = Duration::from_millis(250);

/// How many pauses [`wait_until_idle`] waits at most. A server that is still busy is measured
/// anyway.
const PAUSES_MAX: usize = 20;

/// The CPU time on each server in milliseconds, or `None` where the measurement failed.
type Costs = Vec<Option<f64>>;

impl Shapes {
    /// Measures the CPU time of each shape on all servers, which take turns. A list is also
    /// measured as a first request, which finds nothing in the caches.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a response is not the expected one.
    pub fn survey(&self, print: Print) -> Result<(), Error> {
        let shapes = self.select(catalog::all(self.objects), |shape| &shape.name)?;
        let mut sides = self.own_sides(&[Mode::Default])?;
        let own = sides.len();
        sides.extend(self.reference_side());

        let mut servers = Vec::new();
        for side in &sides {
            let server = side.start()?;
            let collections = shapes.iter().filter_map(|shape| shape.needs);
            stored::prepare(&server.running, collections, self.objects)?;
            servers.push(server);
        }

        let mut failures = Failures::default();
        let mut first_rows = Vec::new();
        for shape in shapes.iter().filter(|shape| shape.is_list) {
            let costs = self.first_costs(shape, &mut servers, own, &mut failures)?;
            first_rows.push(SurveyRow { shape, costs, own });
        }
        if !first_rows.is_empty() {
            restart(&mut servers, own, &shapes)?;
        }
        let row =
            |shape| SurveyRow { shape, costs: self.costs(shape, &servers, &mut failures), own };
        let rows = shapes.iter().map(row).collect();

        let names: Vec<_> = sides.iter().map(|side| side.name.as_str()).collect();
        print(&stored::describe(self.objects));
        for (which, rows) in [("first", first_rows), ("repeated", rows)] {
            let runs = self.runs;
            let title =
                format!("CPU time of a {which} request, with etcd; runs for each median: {runs}");
            if !rows.is_empty() {
                print(&report(&title, &names, own, rows));
            }
        }
        failures.into_result()
    }

    /// The median cost on each server of a shape's first request since the server's start.
    fn first_costs(
        &self,
        shape: &Shape,
        servers: &mut Vec<Started<'_>>,
        own: usize,
        failures: &mut Failures,
    ) -> Result<Costs, Error> {
        let mut costs: Vec<_> = servers.iter().map(|_| Vec::new()).collect();
        for _ in 0..self.runs.get() {
            restart(servers, own, std::slice::from_ref(shape))?;
            for (server, costs) in servers.iter().zip(&mut costs) {
                costs.push(first_cost(shape, &server.running, self.each.unwrap_or(EACH)));
            }
        }

        let note = |(server, costs): (&Started<'_>, Vec<_>)| {
            let cost = costs.into_iter().collect::<Result<_, Error>>().map(median);
            failures.note(&shape.name, &server.side.name, cost)
        };
        Ok(servers.iter().zip(costs).map(note).collect())
    }

    /// The median cost of a shape on each server.
    pub(super) fn costs(
        &self,
        shape: &Shape,
        servers: &[Started<'_>],
        failures: &mut Failures,
    ) -> Costs {
        let each = self.each.unwrap_or(EACH);
        let begin = |server: &Started<'_>| {
            let mut session = shape.session(server.running.target());
            shape.check(&mut session).map(|()| (session, Vec::new()))
        };
        let mut measurements: Vec<_> = servers.iter().map(begin).collect();

        for _ in 0..self.runs.get() {
            for (server, measurement) in servers.iter().zip(&mut measurements) {
                let Ok((session, costs)) = measurement else { continue };
                match cost(shape, &server.running, session, each) {
                    Ok(cost) => costs.push(cost),
                    Err(why) => *measurement = Err(why),
                }
            }
        }

        let medians = measurements.into_iter().map(|runs| runs.map(|(_, costs)| median(costs)));
        let note = |(server, median): (&Started<'_>, _)| {
            failures.note(&shape.name, &server.side.name, median)
        };
        servers.iter().zip(medians).map(note).collect()
    }
}

/// Restarts the first `own` servers, so that they forget the encodings that they have cached, and
/// waits until they serve the objects of `shapes`. kube-apiserver caches no encodings for lists.
fn restart(servers: &mut Vec<Started<'_>>, own: usize, shapes: &[Shape]) -> Result<(), Error> {
    for number in 0..own {
        let server = servers.remove(number).restart()?;
        for collection in shapes.iter().filter_map(|shape| shape.needs) {
            collection.wait_until_served(server.running.target())?;
        }
        servers.insert(number, server);
    }
    Ok(())
}

/// Returns the milliseconds of CPU time of a shape's first request, on a connection that is already
/// open. The response is checked later, when the request is repeated.
fn first_cost(shape: &Shape, running: &Running, pause: Duration) -> Result<f64, Error> {
    let mut session = shape.session(running.target());
    session.send(TEXT.request("GET", "/livez/ping"))?;
    wait_until_idle(running, pause)?;
    cost(shape, running, &mut session, Duration::ZERO)
}

/// Waits until the server uses less than a tenth of a core during one `pause`. Otherwise work that
/// earlier writes have caused would be counted for a single request.
pub(super) fn wait_until_idle(running: &Running, pause: Duration) -> Result<(), Error> {
    for _ in 0..PAUSES_MAX {
        let stopwatch = running.stopwatch()?;
        std::thread::sleep(pause);
        if stopwatch.used()? <= pause / 10 {
            break;
        }
    }
    Ok(())
}

/// Repeats a shape for the time `each`, and returns the CPU time per repetition in milliseconds.
pub(super) fn cost(
    shape: &Shape,
    running: &Running,
    session: &mut Session,
    each: Duration,
) -> Result<f64, Error> {
    let stopwatch = running.stopwatch()?;
    let end = Deadline::after(each);
    let mut sent = 0_u32;
    while sent == 0 || !end.passed() {
        shape.send(session)?;
        sent += 1;
    }
    Ok(stopwatch.used()?.as_secs_f64() * 1_000.0 / f64::from(sent))
}

struct SurveyRow<'a> {
    shape: &'a Shape,
    costs: Costs,
    /// How many entries of `costs` belong to this server. kube-apiserver's, if any, follows them.
    own: usize,
}

impl SurveyRow<'_> {
    /// How many times cheaper than kube-apiserver a server is.
    fn ratio(&self, server: usize) -> Option<f64> {
        Some((*self.costs.get(self.own)?)? / self.costs[server]?)
    }

    /// The sort key. Failures come first, then the worst ratios or, without kube-apiserver, the
    /// highest costs.
    fn rank(&self) -> f64 {
        let has_reference = self.costs.len() > self.own;
        let rank = if has_reference { self.ratio(0) } else { self.costs[0].map(|cost| -cost) };
        rank.unwrap_or(f64::NEG_INFINITY)
    }
}

fn report(title: &str, names: &[&str], own: usize, mut rows: Vec<SurveyRow<'_>>) -> String {
    rows.sort_by(|a, b| a.rank().total_cmp(&b.rank()));
    let compared = if names.len() > own { &names[..own] } else { &[] };
    let mut header = vec!["request".to_owned(), "sent by".to_owned()];
    header.extend(names.iter().map(|name| format!("{name}, ms")));
    header.extend(compared.iter().map(|name| format!("{name}, times cheaper")));

    let cells = |row: &SurveyRow<'_>| {
        let mut cells = vec![row.shape.name.clone(), row.shape.clients.to_owned()];
        cells.extend(row.costs.iter().copied().map(cell));
        cells.extend((0..compared.len()).map(|server| cell(row.ratio(server))));
        cells
    };
    let mut text = markdown::table(title, &header, &rows.iter().map(cells).collect::<Vec<_>>());

    for (server, name) in compared.iter().enumerate() {
        let ratios: Vec<_> = rows.iter().filter_map(|row| row.ratio(server)).collect();
        let below = |limit| ratios.iter().filter(|ratio| **ratio < limit).count();
        text += &format!(
            "\n{name}: of {} rows, {} cost more than on kube-apiserver, {} more than a third, \
             and {} more than a tenth. The worst ratio is {}, and the median {}.\n",
            ratios.len(),
            below(1.0),
            below(3.0),
            below(10.0),
            number(ratios.iter().copied().fold(f64::INFINITY, f64::min)),
            number(median(ratios.clone())),
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(names: &[&str], costs: [&[Option<f64>]; 3]) -> Vec<String> {
        let shapes = ["a", "b", "c"].map(|name| Shape::new(name, |_| Ok(())).by("x"));
        let rows = shapes.iter().zip(costs).map(|(shape, costs)| SurveyRow {
            shape,
            costs: costs.into(),
            own: 1,
        });
        report("Title", names, 1, rows.collect()).lines().skip(4).map(str::to_owned).collect()
    }

    #[test]
    fn failures_and_then_the_worst_ratios_come_first() {
        let costs: [&[_]; 3] =
            [&[Some(9.0), Some(45.0)], &[Some(2.0), Some(1.0)], &[Some(1.0), None]];
        assert_eq!(
            lines(&["ours", "theirs"], costs),
            [
                "| c | x | 1.00 | failed | failed |",
                "| b | x | 2.00 | 1.00 | 0.500 |",
                "| a | x | 9.00 | 45.0 | 5.00 |",
                "",
                "ours: of 2 rows, 1 cost more than on kube-apiserver, 1 more than a third, and 2 \
                 more than a tenth. The worst ratio is 0.500, and the median 2.75.",
            ]
        );
    }

    #[test]
    fn without_kube_apiserver_the_highest_cost_comes_first() {
        assert_eq!(
            lines(&["ours"], [&[Some(2.0)], &[Some(3.0)], &[Some(1.0)]]),
            ["| b | x | 3.00 |", "| a | x | 2.00 |", "| c | x | 1.00 |"]
        );
    }
}
