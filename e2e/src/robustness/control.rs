//! Decides whether a wait was too long, by comparing it with the control: an idle server of the
//! same binary. A busy machine, a slow disk or a debug build delays the control too, which raises
//! the limits.
//!
//! The control does not use etcd, so that a server that floods etcd cannot raise its own limits.

use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use super::clients::Round;
use super::configuration::{LEASES, RENEWER};
use super::findings::Property;
use super::servers::{Setup, Store};
use super::session::{Session, apply, post};
use super::stage::Shared;
use crate::case::Call;
use crate::client::Client;
use crate::clock::now;
use crate::error::Error;
use crate::harness::{Program, Running};

/// The limit for the renewal of a Lease.
const RENEWAL: WaitAllowance = WaitAllowance { fixed: Duration::from_millis(400), work: 25 };
/// One late renewal alone is a violation only if it takes more than this many times its limit.
const FAR_BEYOND: u32 = 2;
const PAUSE: Duration = Duration::from_millis(100);
/// The control's measurements up to this long before and after a wait apply to it.
const NEARBY: Duration = Duration::from_secs(2);
/// The number of fields in the ConfigMap whose dry-run create measures the speed of the CPU.
const WORK_FIELDS: usize = 2_000;

/// A limit is `fixed`, plus `work` times the control's median time for a request that needs only
/// CPU time, plus three times the control's slowest write, plus its longest pause.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitAllowance {
    pub(super) fixed: Duration,
    pub(super) work: u32,
}

/// A long wait, which is a violation unless the machine was slow enough to explain it.
#[derive(Debug)]
pub(super) struct SuspectWait {
    pub(super) property: Property,
    pub(super) subject: String,
    pub(super) example: String,
    pub(super) begin: Instant,
    pub(super) waited: Duration,
    pub(super) allowance: WaitAllowance,
}

struct ControlSample {
    begin: Instant,
    write: Duration,
    work: Duration,
    /// The time until the next sample, minus the write and the planned sleep. It is long if the
    /// whole machine has stalled.
    pause: Duration,
}

pub(super) struct Control {
    server: Running,
    samples: Mutex<Vec<ControlSample>>,
    /// When each renewal on the server under test began, and how long it took. Renewals during or
    /// just after an injected failure are left out.
    renewals: Mutex<Vec<(Instant, Duration)>>,
}

impl Control {
    pub(super) fn start(binary: &Path, setup: &Setup) -> Result<Self, Error> {
        let backend = if matches!(setup.store, Store::Memory) { "memory" } else { "sled" };
        let server =
            Program::Ours(binary.into()).serve(&[format!("--storage-backend={backend}")])?;
        Ok(Self { server, samples: Mutex::default(), renewals: Mutex::default() })
    }

    /// Repeatedly times a write and a CPU-bound dry run on the control, until the round ends.
    pub(super) fn measure(&self, round: &Round<'_>) -> Result<(), Error> {
        let data: Map<_, _> = (0..WORK_FIELDS).map(|at| (format!("k{at}"), json!("a"))).collect();
        let object = json!({ "metadata": { "name": "work" }, "data": data });
        let work = post("/api/v1/namespaces/default/configmaps?dryRun=All", &object);
        let mut client = Client::connect(self.server.target())?;

        let mut time = |call: &Call| {
            let begin = now();
            match client.call(call)?.head.status {
                200 | 201 => Ok(begin.elapsed()),
                status => Err(Error::Http(format!("{} got {status}", call.path))),
            }
        };

        for number in 0.. {
            let begin = now();
            let renewal = apply(&lease("default", round.number, number));
            let write = time(&renewal)?;
            let work = time(&work)?;
            let is_last = round.ended.lock().is_some();
            let sleep = if is_last { Duration::ZERO } else { (work * 4).clamp(PAUSE, NEARBY / 2) };
            std::thread::sleep(sleep);
            let pause = begin.elapsed().saturating_sub(write + sleep);
            self.samples.lock().push(ControlSample { begin, write, work, pause });
            if is_last {
                break;
            }
        }
        Ok(())
    }

    /// Times Lease renewals on the server under test, until the round ends. They have a priority
    /// level of their own.
    pub(super) fn renew_leases(&self, shared: &Shared, round: &Round<'_>) {
        let replica = usize::try_from(round.number).unwrap_or(0) % shared.scenario.setup.replicas();
        let mut session = Session::new(shared, RENEWER, replica);
        let mut number = 0;
        let mut calm_since = None;
        while round.ended.lock().is_none() {
            number += 1;
            let epoch = shared.addresses.epoch();
            let begin = now();
            let renewal = apply(&lease(LEASES, round.number, number));
            while session.send(&renewal, &[200, 201]).is_err() && round.ended.lock().is_none() {}
            if shared.addresses.has_failed_since(epoch) {
                calm_since = Some(now());
            } else if calm_since.is_none_or(|at| begin > at + NEARBY) {
                self.renewals.lock().push((begin, begin.elapsed()));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Reports the round's waits that were too long, and describes the worst renewal.
    pub(super) fn judge(
        &self,
        shared: &Shared,
        begun: Instant,
        suspects: Vec<SuspectWait>,
    ) -> String {
        let samples = std::mem::take(&mut *self.samples.lock());
        for SuspectWait { property, subject, example, begin, waited, allowance } in suspects {
            let limit = limit(&samples, begin, waited, allowance);
            if waited > limit {
                shared.report(
                    property,
                    subject,
                    format!("{example}; this machine explains {limit:.2?}"),
                );
            }
        }

        let renewals = std::mem::take(&mut *self.renewals.lock()).into_iter();
        let renewals: Vec<_> = renewals
            .map(|(begin, took)| (took, limit(&samples, begin, took, RENEWAL), begin - begun))
            .collect();
        let describe = |(took, limit, at): &(Duration, Duration, Duration)| {
            format!("a Lease renewal took {took:.2?} of {limit:.2?}, from {at:.1?} into the round")
        };

        let late: Vec<_> = renewals.iter().filter(|(took, limit, _)| took > limit).collect();
        let is_far_beyond = late.iter().any(|(took, limit, _)| *took > *limit * FAR_BEYOND);
        if (late.len() > 1 || is_far_beyond) && has_usual_thresholds() {
            for renewal in late {
                shared.report(Property::Isolation, "Leases", describe(renewal));
            }
        }

        let worst = renewals
            .iter()
            .max_by_key(|(took, limit, _)| took.as_nanos() * 1_000 / limit.as_nanos().max(1));
        let work =
            samples.iter().map(|it| it.work).sum::<Duration>() / (samples.len() as u32).max(1);
        let remark =
            if has_usual_thresholds() { "" } else { " (not judged: APISERVER_TEST_SEED is set)" };
        format!(
            "{}{remark}, the control's work {work:.0?}",
            worst.map(describe).unwrap_or_default()
        )
    }
}

/// Whether `APISERVER_TEST_SEED` is unset or empty. With that seed's small thresholds, the server
/// may treat a Lease renewal as long work, and queue it behind large requests.
fn has_usual_thresholds() -> bool {
    std::env::var_os("APISERVER_TEST_SEED").is_none_or(|seed| seed.is_empty())
}

fn limit(
    samples: &[ControlSample],
    begin: Instant,
    waited: Duration,
    allowance: WaitAllowance,
) -> Duration {
    let is_near = |it: &&ControlSample| {
        it.begin < begin + waited + NEARBY && it.begin + it.write + it.pause + NEARBY > begin
    };
    let mut work: Vec<_> = samples.iter().filter(is_near).map(|it| it.work).collect();
    work.sort_unstable();
    let write = samples.iter().filter(is_near).map(|it| it.write).max();
    // Without a sample near the wait, this process was stalled too, which excuses any wait.
    let Some((write, work)) = write.zip(work.get(work.len() / 2)) else { return waited };
    let pause = samples.iter().filter(is_near).map(|it| it.pause).max().unwrap_or_default();
    allowance.fixed + *work * allowance.work + write * 3 + pause
}

fn lease(namespace: &str, round: u64, number: u64) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": { "name": "renewed", "namespace": namespace },
        "spec": { "holderIdentity": format!("{round}-{number}") },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_control_near_a_wait_raises_its_limit() {
        let start = now();
        let ms = Duration::from_millis;
        let sample = |at, write, pause| ControlSample {
            begin: start + ms(at),
            write: ms(write),
            work: ms(10),
            pause: ms(pause),
        };
        let samples = [sample(0, 1, 0), sample(20_000, 3_000, 0), sample(40_000, 1, 2_500)];
        let allowance = WaitAllowance { fixed: ms(100), work: 5 };
        assert_eq!(limit(&samples, start, ms(1_000), allowance), ms(153));
        assert_eq!(limit(&samples, start + ms(22_000), ms(1_000), allowance), ms(9_150));
        assert_eq!(limit(&samples, start + ms(9_000), ms(1_000), allowance), ms(1_000));
        assert_eq!(limit(&samples, start + ms(40_000), ms(2_500), allowance), ms(2_653));
    }
}
