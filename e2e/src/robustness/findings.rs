//! The properties that the run checks, and the evidence of their violations.

use std::collections::BTreeMap;
use std::fmt;

use parking_lot::Mutex;

/// How many examples a finding shows, and how many characters of each.
const EXAMPLES_MAX: usize = 3;
const CHARACTERS_MAX: usize = 1500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Property {
    Stored,
    InForce,
    Converges,
    Denied,
    Conditional,
    Deleted,
    Agreement,
    Isolation,
    Connection,
    Throttled,
    Memory,
    Disk,
    Rest,
    Responds,
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Stored => "an acknowledged write is stored whole",
            Self::InForce => "a configuration is in force soon, and stays in force",
            Self::Converges => "after a burst of changes, what is in force is what is stored",
            Self::Denied => "what is denied is never stored",
            Self::Conditional => "of several conditional writes from one version, one succeeds",
            Self::Deleted => "what is deleted goes in the end, and nothing else goes",
            Self::Agreement => "watches and lists agree with the writes",
            Self::Isolation => "no user holds up another priority level",
            Self::Connection => "a connection outlives its rejected requests",
            Self::Throttled => "a 429 has a cause",
            Self::Memory => "memory is bounded",
            Self::Disk => "disk use is bounded",
            Self::Rest => "the server comes to rest",
            Self::Responds => "a valid request gets a valid response",
        })
    }
}

#[derive(Debug, Default)]
struct Evidence {
    times: usize,
    examples: Vec<String>,
}

/// Violations, grouped by property and subject.
#[derive(Debug, Default)]
pub(super) struct Findings(Mutex<BTreeMap<(Property, String), Evidence>>);

impl Findings {
    pub(super) fn add(&self, property: Property, subject: String, example: &str) {
        let mut all = self.0.lock();
        let evidence = all.entry((property, subject)).or_default();
        evidence.times += 1;
        if evidence.examples.len() < EXAMPLES_MAX {
            evidence.examples.push(example.chars().take(CHARACTERS_MAX).collect());
        }
    }

    /// Describes and forgets the violations so far.
    pub(super) fn take(&self) -> Vec<String> {
        let describe =
            |((property, subject), Evidence { times, examples }): ((Property, String), _)| {
                format!("\"{property}\", {subject}, {times} times\n    {}", examples.join("\n    "))
            };
        std::mem::take(&mut *self.0.lock()).into_iter().map(describe).collect()
    }
}
