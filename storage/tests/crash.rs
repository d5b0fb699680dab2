//! Repeatedly kills a writing process, and checks the store that it leaves.
//!
//! The child is this test binary, started with [`CHILD`] as its only test. Its writers work on keys
//! of their own and print each change once it is acknowledged. `STORAGE_CRASH_ROUNDS` sets how
//! often it is killed.

#![expect(clippy::unwrap_used, clippy::expect_used, reason = "a test")]

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use storage::sled::Sled;
use storage::{At, Backend, Change, Key, KeyValue, Options, Page, Revision};

const CHILD: &str = "the_child_writes_until_it_is_killed";
const DIRECTORY: &str = "STORAGE_CRASH_DIRECTORY";
const ROUNDS: &str = "STORAGE_CRASH_ROUNDS";
const ROUNDS_DEFAULT: u64 = 5;
const WRITERS: u64 = 4;
const KEYS_OF_A_WRITER: u64 = 3;

fn open(directory: &Path) -> Arc<dyn Backend> {
    Arc::new(Sled::open(directory, Options::default()).unwrap())
}

fn key(writer: u64, step: u64) -> Key {
    Key::new(&format!("/writer{writer}/{}", step % KEYS_OF_A_WRITER))
}

/// The value for a step: its number, padded to a size from about 600 bytes to several chunks.
fn value(step: u64) -> Vec<u8> {
    let filling = match step % 7 {
        0 => 90_000,
        1 => 30_000,
        other => other * 300,
    };
    let mut value = step.to_be_bytes().to_vec();
    value.resize(8 + usize::try_from(filling).unwrap(), step.to_be_bytes()[7]);
    value
}

/// Returns the number of the step that wrote `value`. Panics if the value is damaged.
fn step_of(value: &[u8]) -> u64 {
    let (step, _) = value.split_first_chunk().expect("a value has a step");
    let step = u64::from_be_bytes(*step);
    assert!(value == self::value(step), "the value of step {step} is damaged");
    step
}

fn is_deletion_step(step: u64) -> bool {
    step.is_multiple_of(5)
}

/// The change for a step: usually a put, sometimes a deletion.
fn change(key: Key, step: u64, current: Option<&KeyValue>) -> Change {
    let value = value(step).into();
    match current.map(|current| current.modified) {
        None => Change::Create { key, value },
        Some(expected) if is_deletion_step(step) => Change::Delete { key, expected },
        Some(expected) => Change::Update { key, value, expected },
    }
}

/// Writes until the process ends. Each change is printed once it is acknowledged:
/// `ack <revision> <writer> <step> <put or gone>`.
async fn write(store: Arc<dyn Backend>, writer: u64, first_step: u64) {
    for step in first_step..u64::MAX {
        let key = key(writer, step);
        let current = store.get(&key, At::Latest).await.unwrap().value;
        let change = change(key, step, current.as_ref());
        let what = if change.value().is_some() { "put" } else { "gone" };
        let revision = store.commit(change.into()).await.unwrap().revision;
        let line = format!("ack {revision} {writer} {step} {what}\n");
        std::io::stdout().lock().write_all(line.as_bytes()).unwrap();
        if step % 40 == 3 {
            store.compact(Revision(revision.0.saturating_sub(10))).await.unwrap();
        }
    }
}

#[test]
#[ignore = "runs as a child of the crash test"]
fn the_child_writes_until_it_is_killed() {
    let Some(directory) = std::env::var_os(DIRECTORY) else { return };
    // End the line that the test harness has begun.
    std::io::stdout().lock().write_all(b"\n").unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).build().unwrap();
    runtime.block_on(async {
        let store = open(Path::new(&directory));
        let first_step = first_step(store.status().revision);
        let mut writers = tokio::task::JoinSet::new();
        for writer in 0..WRITERS {
            writers.spawn(write(Arc::clone(&store), writer, first_step));
        }
        while let Some(ended) = writers.join_next().await {
            ended.unwrap();
        }
    });
}

/// The first step for a store at this revision. Each committed step uses up a revision, so a
/// restarted writer never reuses the number of a step that it has committed.
fn first_step(revision: Revision) -> u64 {
    revision.0 + 1
}

/// The revision and step number of a key's last change, or `None` if the key does not exist.
type KeyState = Option<(u64, u64)>;

/// The state that the child has acknowledged.
struct AcknowledgedState {
    revision: u64,
    keys: BTreeMap<Key, KeyState>,
    /// The step that each writer takes next.
    next_steps: Vec<u64>,
}

impl AcknowledgedState {
    /// The state of a store that was just opened, all of which counts as acknowledged.
    fn from_store_contents(revision: Revision, entries: &[KeyValue]) -> Self {
        let state = |entry: &KeyValue| Some((entry.modified.0, step_of(&entry.value)));
        Self {
            revision: revision.0,
            keys: entries.iter().map(|entry| (entry.key.clone(), state(entry))).collect(),
            next_steps: (0..WRITERS).map(|_| first_step(revision)).collect(),
        }
    }

    /// Parses a line of the child's output, and returns whether it acknowledged a change.
    fn read_line(&mut self, line: &str) -> bool {
        let words: Vec<_> = line.split(' ').collect();
        let ["ack", revision, writer, step, what] = words[..] else { return false };
        let [revision, writer, step] =
            [revision, writer, step].map(|number| number.parse::<u64>().unwrap());
        let next_step = &mut self.next_steps[usize::try_from(writer).unwrap()];
        assert_eq!(step, *next_step, "writers go on where the store was left");
        *next_step += 1;
        self.revision = self.revision.max(revision);
        self.keys.insert(key(writer, step), (what == "put").then_some((revision, step)));
        true
    }

    /// Checks that the store has every acknowledged change, and otherwise at most one complete
    /// in-flight change per writer.
    fn check(&self, found: &Self) {
        assert!(found.revision >= self.revision, "revisions went back");
        assert!(found.revision <= self.revision + WRITERS, "revisions were left out");
        for (writer, next) in (0..).zip(&self.next_steps) {
            for step in *next..next + KEYS_OF_A_WRITER {
                let key = key(writer, step);
                let state = |of: &Self| of.keys.get(&key).copied().flatten();
                let found = state(found);
                let acknowledged = state(self);
                let in_flight = step == *next && is_result_of_step(*next, acknowledged, found);
                assert!(
                    found == acknowledged || in_flight,
                    "{key:?}: found {found:?}, acknowledged {acknowledged:?}, next is {next}",
                );
            }
        }
    }
}

/// Whether a step leads from the state `before` to `after`.
fn is_result_of_step(step: u64, before: KeyState, after: KeyState) -> bool {
    match (before, after) {
        (before, Some((revision, found))) => {
            found == step && before.is_none_or(|(older, _)| older < revision)
        }
        (before, None) => before.is_some() && is_deletion_step(step),
    }
}

fn spawn_writer_process(directory: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", CHILD, "--ignored", "--nocapture"])
        .env(DIRECTORY, directory)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Kills a child after it has acknowledged `changes` changes, and reads the rest of its output.
fn write_and_kill(directory: &Path, changes: usize, acknowledged: &mut AcknowledgedState) {
    let mut child = spawn_writer_process(directory);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut heard = 0;
    while heard < changes {
        let line = lines.next().expect("the child ended by itself").unwrap();
        heard += usize::from(acknowledged.read_line(&line));
    }
    child.kill().unwrap();
    // More acknowledgements may still be in the pipe.
    for line in lines {
        acknowledged.read_line(&line.unwrap());
    }
    child.wait().unwrap();
}

#[tokio::test]
async fn acknowledged_changes_survive_kills_during_writes() {
    let rounds = std::env::var(ROUNDS).map_or(ROUNDS_DEFAULT, |rounds| rounds.parse().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let mut acknowledged = AcknowledgedState::from_store_contents(Revision::FIRST, &[]);
    for round in 0..rounds {
        let changes = 20 + usize::try_from(round * 37 % 150).unwrap();
        write_and_kill(directory.path(), changes, &mut acknowledged);
        let store = open(directory.path());
        let read = store.range("/", At::Latest, Page::default()).await.unwrap();
        let found = AcknowledgedState::from_store_contents(read.revision, &read.value);
        acknowledged.check(&found);
        acknowledged = found;
    }
    let blobs = std::fs::read_dir(directory.path().join("blobs")).map_or(0, Iterator::count);
    assert_eq!(blobs, 0);
}
