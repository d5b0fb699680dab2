//! Concurrent random writes, checked against these invariants: no internal errors, no acknowledged
//! write is lost or altered, resourceVersions only increase, every field has a manager while its
//! object has managedFields, no-op writes store nothing, and a watch delivers exactly the changes
//! of the acknowledged writes and of the server's status writes, in order.
//!
//! `$E2E_RANDOM_STEPS` sets the number of steps (default: see `STEPS`) and `$E2E_RANDOM_SEED` the
//! seed. The seed fixes each writer's random numbers, but not how the writers interleave.

mod checker;
mod content;
mod kind;
mod operation;
mod stream;
mod worker;

use std::collections::BTreeMap;
use std::time::Duration;

use e2e::case::Call;
use e2e::server::Backend;
use eventually::wait_for;

use checker::InvariantChecker;
use kind::TestedKind;
use stream::WatchStream;
use worker::{Tally, Worker};

use crate::support::launch;

/// The default number of steps: the first for a debug build, the second if `APISERVER_BINARY` is
/// set, which usually names a release build.
const STEPS: [u64; 2] = [1_000, 5_000];
const SEED: u64 = 20_261_130;
const WRITERS: u64 = 4;
/// The invariants are checked after this many steps, which bounds the memory of a long run.
const ROUND_STEPS: u64 = 2_000;

fn number(variable: &str, otherwise: u64) -> u64 {
    std::env::var(variable).map_or(otherwise, |text| text.parse().unwrap())
}

#[test]
fn concurrent_random_writes_keep_all_invariants() {
    let steps = STEPS[usize::from(std::env::var_os("APISERVER_BINARY").is_some())];
    let steps = number("E2E_RANDOM_STEPS", steps);
    let seed = number("E2E_RANDOM_SEED", SEED);

    let folder = tempfile::tempdir().unwrap();
    let mut server = launch(folder.path(), Backend::Sled).start().unwrap();
    let target = server.target().clone();
    let mut followed: BTreeMap<_, _> = TestedKind::ALL
        .into_iter()
        .map(|kind| (kind, (InvariantChecker::new(kind), WatchStream::open(&target, kind))))
        .collect();
    let mut workers: Vec<_> = (0..WRITERS).map(|n| Worker::new(&target, n, seed)).collect();

    let mut done = 0;
    while done < steps {
        let todo = ROUND_STEPS.min(steps - done);
        std::thread::scope(|scope| {
            for worker in &mut workers {
                scope.spawn(|| {
                    for _ in 0..todo / WRITERS {
                        worker.step();
                    }
                });
            }
        });
        done += todo;

        let acknowledged: Vec<_> = workers
            .iter_mut()
            .flat_map(|worker| std::mem::take(&mut worker.acknowledged))
            .collect();
        for (kind, (checker, stream)) in &mut followed {
            let end = worker::mark(&target, *kind, done);
            checker.round(acknowledged.clone(), stream.read_to(end));
        }
    }

    for (kind, (checker, stream)) in &mut followed {
        // The server may still have a status to write.
        let compare = || {
            done += 1;
            checker.round(Vec::new(), stream.read_to(worker::mark(&target, *kind, done)));
            let list = target.call(&Call::of("GET", kind.path())).unwrap();
            let list: serde_json::Value = serde_json::from_slice(&list.body).unwrap();
            (checker.agrees(&list), list)
        };
        wait_for(&format!("a list of {kind:?} that agrees with the watch"))
            .until(compare, |(agrees, _)| *agrees);
    }

    let mut tally = Tally::default();
    for worker in &workers {
        tally.add(&worker.tally);
    }
    println!("{steps} steps with seed {seed}: {tally:?}");
    // Every expected kind of outcome must have occurred.
    for statuses in [200..201, 201..202, 404..405, 409..410, 422..423] {
        assert!(tally.of(statuses.clone()) > 0, "no answer was {statuses:?}: {tally:?}");
    }
    assert_eq!(server.wait(Duration::ZERO), None, "it has ended");
    assert!(!server.log_tail().contains("panicked"), "{}", server.log_tail());
}
