//! Lets tests with small data run the code that is meant for large data.
//!
//! A debug build reads `APISERVER_TEST_SEED`. With `smallest`, each [`Tunable`] has its smallest
//! value. Any other text seeds a random choice of the values, and random delays of background
//! steps. A release build ignores the variable.
//!
//! This crate is only for the other crates of the workspace, and may change in any commit.

use std::panic::Location;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Much shorter than the time that a request waits for changed RBAC, admission or APF objects to
/// take effect, so that a delay causes no 429.
const DELAY_MILLISECONDS_MAX: u64 = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Seed {
    Smallest,
    Random(u64),
}

impl Seed {
    #[inline]
    fn of_process() -> Option<Self> {
        static SEED: LazyLock<Option<Seed>> =
            LazyLock::new(|| Seed::parse(&std::env::var("APISERVER_TEST_SEED").ok()?));
        if cfg!(debug_assertions) { *SEED } else { None }
    }

    fn parse(text: &str) -> Option<Self> {
        match text {
            "" => None,
            "smallest" => Some(Self::Smallest),
            _ => Some(Self::Random(hash(text))),
        }
    }
}

/// A constant that only chooses a code path or the size of a batch. It must not be a limit that
/// clients can see, or part of a stored format.
#[derive(Debug, Clone, Copy)]
pub struct Tunable {
    usual: usize,
    smallest: usize,
    /// A hash of the file and line that declare it, so that constants vary independently.
    identity: u64,
}

impl Tunable {
    /// A constant that works with every value from 1 to `usual`.
    #[must_use]
    #[track_caller]
    pub const fn new(usual: usize) -> Self {
        let declared = Location::caller();
        Self { usual, smallest: 1, identity: mix(hash(declared.file()), declared.line() as u64) }
    }

    /// Sets the smallest value, which is otherwise 1.
    #[must_use]
    pub const fn at_least(self, smallest: usize) -> Self {
        assert!(smallest <= self.usual);
        Self { smallest, ..self }
    }

    /// The value without a seed, which is the largest.
    #[must_use]
    pub const fn usual(self) -> usize {
        self.usual
    }

    /// The value in this process. It never changes.
    #[inline]
    #[must_use]
    pub fn get(self) -> usize {
        match Seed::of_process() {
            None => self.usual,
            Some(seed) => self.with(seed),
        }
    }

    /// The value for a seed. A random seed leaves some constants at their usual value, because the
    /// code path that one small value selects can bypass the path of another.
    fn with(self, seed: Seed) -> usize {
        let Seed::Random(seed) = seed else { return self.smallest };
        let random = mix(seed, self.identity);
        match random % 4 {
            0 => self.usual,
            1 => self.smallest,
            _ => {
                let halvings = (random / 4) % u64::from(self.usual.ilog2() + 1);
                (self.usual >> halvings).max(self.smallest)
            }
        }
    }
}

/// How long to delay the next background step, if at all. With small data, a step such as filling a
/// cache would otherwise finish before any request could overlap with it.
#[inline]
#[must_use]
pub fn next_delay() -> Option<Duration> {
    static STEPS: AtomicU64 = AtomicU64::new(0);
    let Seed::Random(seed) = Seed::of_process()? else { return None };
    delay(seed, STEPS.fetch_add(1, Ordering::Relaxed))
}

fn delay(seed: u64, step: u64) -> Option<Duration> {
    let random = mix(seed, step);
    let is_delayed = random.is_multiple_of(4);
    is_delayed.then(|| Duration::from_millis(random / 4 % DELAY_MILLISECONDS_MAX))
}

/// A simple string hash, because the standard library's hashers cannot be called in a `const fn`.
const fn hash(text: &str) -> u64 {
    let mut rest = text.as_bytes();
    let mut hash = 0;
    while let [first, others @ ..] = rest {
        hash = mix(hash, *first as u64);
        rest = others;
    }
    hash
}

const fn mix(state: u64, input: u64) -> u64 {
    let product = (state ^ input) as u128 * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const FIRST: Tunable = Tunable::new(64).at_least(3);
    const SECOND: Tunable = Tunable::new(64).at_least(3);

    fn values(constant: Tunable) -> Vec<usize> {
        (0..200).map(|seed| constant.with(Seed::parse(&seed.to_string()).unwrap())).collect()
    }

    #[test]
    fn seeds_choose_values_of_every_magnitude_within_the_bounds() {
        assert_eq!(BTreeSet::from_iter(values(FIRST)), [3, 4, 8, 16, 32, 64].into());
        assert_eq!(FIRST.with(Seed::parse("smallest").unwrap()), 3);
        assert_eq!(Seed::parse(""), None);
    }

    #[test]
    fn equal_constants_vary_independently() {
        let pairs = BTreeSet::from_iter(values(FIRST).into_iter().zip(values(SECOND)));
        assert!(pairs.is_superset(&[(3, 3), (3, 64), (64, 3), (64, 64)].into()), "{pairs:?}");
    }

    #[test]
    fn about_a_quarter_of_the_steps_are_delayed() {
        let delays = Vec::from_iter((0..1000).filter_map(|step| delay(hash("1"), step)));
        assert!((200..300).contains(&delays.len()), "{}", delays.len());
        assert!((150..200).contains(&delays.iter().max().unwrap().as_millis()));
    }
}
