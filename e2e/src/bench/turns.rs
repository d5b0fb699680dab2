//! Measures servers alternately, because a shared machine's speed changes by a third within a
//! minute. One server is paused while the other is measured, so that deferred work counts against
//! the server that deferred it.

use std::time::Duration;

use super::load::{Load, RequestKind, Trial};
use super::{Plan, Report};
use crate::clock::now;
use crate::error::Error;
use crate::harness::{Folder, Program, Running};

/// How long one server is measured at a time. It is much longer than a request, because
/// concurrency drops to one at the end of a turn.
const TURN: Duration = Duration::from_millis(500);

/// The wait for a server's background work after start-up. kube-apiserver's background work goes on
/// for a few seconds after this wait.
const SETTLING: Duration = Duration::from_secs(2);

/// A server that is paused between its turns.
struct Contender {
    running: Running,
    report: Report,
    _folder: Folder,
}

pub(super) fn measure(plan: &Plan) -> Result<Vec<Report>, Error> {
    let programs: Vec<_> = Program::all(plan).collect();
    let started = programs.iter().zip(starts(&programs, plan.starts)?);
    let contenders = started.map(|(program, starts)| Contender::new(program, starts));
    let mut contenders = contenders.collect::<Result<Vec<_>, _>>()?;

    for kind in RequestKind::ALL {
        let loads = loads(&contenders, kind, plan)?;
        for (Contender { running, report, .. }, load) in contenders.iter_mut().zip(loads) {
            report.loads.push(load);
            report.peak_kilobytes = running.peak_kilobytes();
        }
    }
    Ok(contenders.into_iter().map(|contender| contender.report).collect())
}

/// For each program, `count` measurements of the time from a start on an empty folder until ready.
fn starts(programs: &[Program], count: usize) -> Result<Vec<Vec<Duration>>, Error> {
    let mut times = vec![Vec::new(); programs.len()];
    for _ in 0..count {
        for (program, times) in programs.iter().zip(&mut times) {
            let folder = Folder::new()?;
            let begin = now();
            let running = program.start(folder.path())?;
            running.wait_for_timed_start()?;
            times.push(begin.elapsed());
        }
    }
    Ok(times)
}

/// Measures one kind of request on each server.
fn loads(contenders: &[Contender], kind: RequestKind, plan: &Plan) -> Result<Vec<Load>, Error> {
    let mut trials = Vec::new();
    for Contender { running, .. } in contenders {
        let trial =
            running.while_resumed(|| Trial::new(running.target(), kind, plan.connections))?;
        trials.push((running, trial));
    }

    let length = plan.each.min(kind.length_max());
    for _ in 0..length.as_millis().div_ceil(TURN.as_millis()) {
        for (running, trial) in &mut trials {
            running.while_resumed(|| trial.turn(TURN))?;
        }
    }
    trials.into_iter().map(|(running, trial)| running.while_resumed(|| trial.end())).collect()
}

impl Contender {
    fn new(program: &Program, mut starts: Vec<Duration>) -> Result<Self, Error> {
        let folder = Folder::new()?;
        let running = program.start(folder.path())?;
        running.wait_and_grant_access()?;
        std::thread::sleep(SETTLING);
        running.pause()?;

        starts.sort_unstable();
        let report = Report {
            name: program.name(),
            starts,
            idle_kilobytes: running.resident_kilobytes(),
            private_kilobytes: running.private_kilobytes(),
            peak_kilobytes: running.peak_kilobytes(),
            loads: Vec::new(),
        };
        Ok(Self { running, report, _folder: folder })
    }
}
