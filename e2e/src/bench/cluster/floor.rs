//! Compares the CPU time of watches with a lower bound, the "floor": the CPU time of a process that
//! only encrypts and sends the same bytes.
//!
//! Both are measured in steps. For the server, a step is a few concurrent patches, and ends when
//! every watch has read their events. The floor process sends a step's events to each connection in
//! one write, which no server can beat. The cost of the patches themselves is measured at the same
//! pace without watches, and subtracted.

use std::ops::Range;

use super::driver::{self, Driver, FULL_WATCHES, milliseconds_per_request};
use super::sender::FloorProcess;
use super::table::{Figure, Unit};
use super::watchers::{Http, Mark, Watcher};
use super::{Encoding, Size};
use crate::bench::processor_time::Stopwatch;
use crate::error::Error;
use crate::harness::{Folder, Program};

/// For each measurement, the number of patches per step and in total.
const PACES: [(usize, usize); 2] = [(1, 300), (driver::CONNECTIONS, PODS)];
const PODS: usize = 800;

pub(super) fn title() -> String {
    format!("an event to {FULL_WATCHES} watches, without its patch")
}

pub(super) fn run(program: &Program, size: Size) -> Result<Vec<Figure>, Error> {
    let folder = Folder::new()?;
    let size = Size { pods: size.pods.min(PODS), ..size };
    let running = driver::start(program, folder.path(), size)?;
    let mut driver = Driver::new(running, size, Encoding::Json)?;
    driver.create_pods(0..size.pods)?;
    // A pod's first patch adds a managedFields entry, and so costs more than the later ones.
    driver.patch_pods(size.pods, &mut [])?;

    let mut figures = Vec::new();
    for (step, count) in PACES {
        let pace = PatchPace { step, count: count.min(size.pods) };
        let name = |what: &str| format!("{step} at a time: {what}");
        let time = |what: &str, value| Figure::new(name(what), value, Unit::ProcessorMilliseconds);
        let (patch, _) = pace.patch(&mut driver, &mut [])?;

        let mut watched = |http| {
            let mut watchers = driver.watch_all(pace.count, http)?;
            let (cost, mark) = pace.patch(&mut driver, &mut watchers)?;
            Ok::<_, Error>((cost - patch, mark, watchers[0].last_event().to_vec()))
        };
        let (http_1, mark, event) = watched(Http::One)?;
        let floor = pace.send(FloorProcess::start(&event)?, &mark)?;
        let (http_2, ..) = watched(Http::Two)?;

        figures.extend([time("the patch alone", patch), time("the floor", floor)]);
        for (http, cost) in [("HTTP/1.1", http_1), ("HTTP/2", http_2)] {
            let ratio = name(&format!("{http} over the floor"));
            figures.extend([time(http, cost), Figure::new(ratio, cost / floor, Unit::Ratio)]);
        }
    }

    Ok(figures)
}

#[derive(Clone, Copy)]
struct PatchPace {
    step: usize,
    count: usize,
}

impl PatchPace {
    /// Returns the CPU time of one patch with its events, and the mark that the events contain.
    fn patch(self, driver: &mut Driver, watchers: &mut [Watcher]) -> Result<(f64, Mark), Error> {
        let mark = driver.next_round()?;
        let mut lanes = driver.lanes()?;
        let patch = |pods| driver.send_patches(&mut lanes, pods, &mark);
        Ok((self.measure(&driver.running.stopwatch()?, watchers, &mark, patch)?, mark))
    }

    fn send(self, mut sender: FloorProcess, mark: &Mark) -> Result<f64, Error> {
        let target = sender.target()?;
        let open = |_| Watcher::open(&target, "/", Encoding::Json, Http::One, self.count);
        let mut watchers = (0..FULL_WATCHES).map(open).collect::<Result<Vec<_>, _>>()?;
        self.measure(&sender.stopwatch()?, &mut watchers, mark, |events| sender.send(events.len()))
    }

    fn measure(
        self,
        stopwatch: &Stopwatch,
        watchers: &mut [Watcher],
        mark: &Mark,
        mut cause: impl FnMut(Range<usize>) -> Result<(), Error>,
    ) -> Result<f64, Error> {
        for first in (0..self.count).step_by(self.step) {
            let events = first..self.count.min(first + self.step);
            cause(events.clone())?;
            watchers.iter_mut().try_for_each(|watcher| watcher.receive(events.clone(), mark))?;
        }
        Ok(milliseconds_per_request(stopwatch.used()?, self.count))
    }
}
