//! The results of replaying a case.

use std::fmt;

use crate::case::{Action, Case, Step};

/// Identifies a step within a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepKey {
    /// The step with this index, starting at 0.
    Step(usize),
    /// The cleanup requests at the end.
    Cleanup,
}

impl fmt::Display for StepKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step(number) => write!(f, "{number}"),
            Self::Cleanup => f.write_str("cleanup"),
        }
    }
}

/// The result of comparing a response with the recording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The response matches.
    Agrees,
    /// The response differs; holds the diff.
    Differs(String),
    /// The step could not be run; holds the error.
    Broken(String),
    /// An earlier step could not be run.
    NotReached,
}

/// The result of a step.
#[derive(Debug, Clone)]
pub struct StepOutcome {
    /// The step's position in the case.
    pub key: StepKey,
    /// A short description of the step.
    pub label: String,
    /// The result of the comparison.
    pub verdict: Verdict,
}

/// The result of a case.
#[derive(Debug, Clone)]
pub struct CaseOutcome {
    /// The case's name.
    pub name: String,
    /// The steps that were compared or could not be run. Empty if the case was skipped.
    pub steps: Vec<StepOutcome>,
    /// Whether the case was skipped because no suitable kubectl was found.
    pub skipped: bool,
}

impl CaseOutcome {
    pub(super) fn skipped(case: &Case) -> Self {
        Self { name: case.name.clone(), steps: Vec::new(), skipped: true }
    }

    /// The steps that do not agree.
    pub fn failures(&self) -> impl Iterator<Item = &StepOutcome> {
        self.steps.iter().filter(|step| step.verdict != Verdict::Agrees)
    }

    /// How many steps agree.
    #[must_use]
    pub fn agreeing(&self) -> usize {
        self.steps.len() - self.failures().count()
    }

    /// A readable report of the failing steps; empty if there are none. Unless `all` is set, it
    /// shows only the first two failing steps, and only the first lines of each.
    #[must_use]
    pub fn describe(&self, file: &str, all: bool) -> String {
        let mut out = String::new();
        let (steps, lines) = if all { (usize::MAX, usize::MAX) } else { (2, 24) };
        for (number, step) in self.failures().enumerate() {
            if number == 0 {
                out.push_str(&format!("DIFFERS {} ({file})\n", self.name));
            }
            if number < steps {
                out.push_str(&format!("  step {} {}\n", step.key, step.label));
                for line in step.verdict.to_string().lines().take(lines) {
                    out.push_str(&format!("   {line}\n"));
                }
            }
        }
        out
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agrees => f.write_str("agrees"),
            Self::Differs(lines) => f.write_str(lines),
            Self::Broken(why) => write!(f, "could not be run: {why}"),
            Self::NotReached => f.write_str("not reached: an earlier step could not be run"),
        }
    }
}

/// A short description of a step.
pub(super) fn label(step: &Step) -> String {
    match &step.action {
        Action::Request(request) => format!("{} {}", request.call.method, request.call.path),
        Action::Open(open) => format!("open {} {}", open.id, open.call.path),
        Action::BeginGet(open) => format!("begin-get {} {}", open.id, open.call.path),
        Action::Collect(collect) => format!("collect {}", collect.id),
        Action::Begin(begin) => format!("begin {} {}", begin.id, begin.call.path),
        Action::Finish(finish) => format!("finish {}", finish.ids.join(" ")),
        Action::Burst(burst) => format!("burst {} {}", burst.call.method, burst.call.path),
        Action::Sleep(seconds) => format!("sleep {seconds}"),
        Action::Kubectl(kubectl) => format!("kubectl {}", kubectl.args.join(" ")),
    }
}
