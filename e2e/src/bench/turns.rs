//! Servers side by side. They take turns, because the speed of a shared machine changes by a third
//! within a minute; and one stands still while the other is measured, so that what each leaves for
//! later is done in its own time.

use std::time::Duration;

use tempfile::TempDir;

use super::common::folder;
use super::contender::{Program, Running};
use super::load::{Kind, Load, Trial};
use super::{Plan, Report};
use crate::clock::now;
use crate::error::Error;

/// Long beside a request, which may be alone under way at its end.
const TURN: Duration = Duration::from_millis(500);

/// What start-up left to do is done by then; kube-apiserver works for some seconds longer.
const SETTLING: Duration = Duration::from_secs(2);

/// A server that stands still between its turns.
struct Contender {
    running: Running,
    report: Report,
    _folder: TempDir,
}

pub(super) fn measure(plan: &Plan) -> Result<Vec<Report>, Error> {
    let programs: Vec<_> = Program::all(plan).collect();
    let started = programs.iter().zip(starts(&programs, plan.starts)?);
    let contenders = started.map(|(program, starts)| Contender::new(program, starts));
    let mut contenders = contenders.collect::<Result<Vec<_>, _>>()?;
    for kind in Kind::ALL {
        let loads = loads(&contenders, kind, plan)?;
        for (Contender { running, report, .. }, load) in contenders.iter_mut().zip(loads) {
            report.loads.push(load);
            report.peak_kilobytes = running.peak_kilobytes();
        }
    }
    Ok(contenders.into_iter().map(|contender| contender.report).collect())
}

/// For each program, the times from so many starts on an empty folder to `/readyz`.
fn starts(programs: &[Program], count: usize) -> Result<Vec<Vec<Duration>>, Error> {
    let mut times = vec![Vec::new(); programs.len()];
    for _ in 0..count {
        for (program, times) in programs.iter().zip(&mut times) {
            let (folder, begin) = (folder()?, now());
            let running = program.start(folder.path())?;
            running.wait_until_ready()?;
            times.push(begin.elapsed());
        }
    }
    Ok(times)
}

/// What comes of one kind of request for each server.
fn loads(contenders: &[Contender], kind: Kind, plan: &Plan) -> Result<Vec<Load>, Error> {
    let mut trials = Vec::new();
    for Contender { running, .. } in contenders {
        let trial = running.during(|| Trial::new(running.target(), kind, plan.connections))?;
        trials.push((running, trial));
    }
    let length = plan.each.min(kind.length_max());
    for _ in 0..length.as_millis().div_ceil(TURN.as_millis()) {
        for (running, trial) in &mut trials {
            running.during(|| trial.turn(TURN))?;
        }
    }
    trials.into_iter().map(|(running, trial)| running.during(|| trial.end())).collect()
}

impl Contender {
    fn new(program: &Program, mut starts: Vec<Duration>) -> Result<Self, Error> {
        let folder = folder()?;
        let running = program.start(folder.path())?;
        running.open()?;
        std::thread::sleep(SETTLING);
        running.pause()?;
        starts.sort_unstable();
        let report = Report {
            name: program.name(),
            starts,
            idle_kilobytes: running.resident_kilobytes(),
            peak_kilobytes: running.peak_kilobytes(),
            loads: Vec::new(),
        };
        Ok(Self { running, report, _folder: folder })
    }
}
