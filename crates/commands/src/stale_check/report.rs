//! Compares the two runs, and produces the report's lines and an exit code.

use std::collections::BTreeSet;

use registry::records::writes::Fact;

use super::folder::Run;
use super::patterns;

const LISTED_MAX: usize = 20;

const NO_SERVER: &str = "nothing was checked: no server of ours received a write";
const NO_SERVER_ADVICE: &str = "The command must start envtest, the pytest fixtures, apiserver run or \
    TestServer, or use KUBECONFIG. It must not replace APISERVER_FLAGS, and envtest must not have \
    DownloadBinaryAssets or a path of its own.";

/// The exit code. If several apply, the variant that is declared first wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckOutcome {
    Suspect = 1,
    FailsWithoutLag = 3,
    FailsWithLag = 5,
    Incomplete = 4,
    Clean = 0,
}

pub(super) struct Report {
    pub(super) lines: Vec<String>,
    pub(super) verdict: CheckOutcome,
}

/// Returns a report if no server received a write without lag, which makes a second run pointless.
pub(super) fn unusable(baseline: &Run) -> Option<Report> {
    baseline.servers.is_empty().then(|| {
        let mut lines = failures_without_lag(baseline);
        let verdict =
            if lines.is_empty() { CheckOutcome::Incomplete } else { CheckOutcome::FailsWithoutLag };
        lines.extend([NO_SERVER, NO_SERVER_ADVICE].map(str::to_owned));
        Report { lines, verdict }
    })
}

pub(super) fn compare(baseline: &Run, lagging: &Run) -> Report {
    let lag = lagging.ending.lag.as_deref().unwrap_or_default();
    let held = facts(lagging).filter_map(|fact| match fact {
        Fact::Held(held) => Some(held.object.resource.as_str()),
        Fact::Write(_) | Fact::Truncated => None,
    });
    let held = Vec::from_iter(held.collect::<BTreeSet<_>>());

    let mut lines = vec![match (&held[..], &lagging.servers[..]) {
        (_, []) => format!("{NO_SERVER} in the run with lag"),
        ([], _) => format!(
            "nothing was checked: --watch-lag={lag} held no event from a watch; add the \
             resources that your controller watches, as in --watch-lag={lag},widgets=300ms"
        ),
        (_, servers) => {
            let holds = |facts: &&Vec<Fact>| facts.iter().any(|it| matches!(it, Fact::Held(_)));
            let servers = match (servers.iter().filter(holds).count(), servers.len()) {
                (_, 1) => "1 server".to_owned(),
                (holding, all) => format!("{holding} of {all} servers"),
            };
            format!("on {servers}, --watch-lag={lag} held events of {}", held.join(", "))
        }
    }];

    let gaps = gaps(baseline, lagging);
    lines.extend(gaps.iter().map(|gap| format!("not all was checked: {gap}")));
    lines.extend(failures_without_lag(baseline));

    let code = lagging.ending.exit_code;
    let fails_without_lag = baseline.ending.exit_code != 0;
    let differing = Vec::from_iter(lagging.failed_tests.difference(&baseline.failed_tests));
    if !differing.is_empty() {
        lines.push("tests that fail only with lag:".into());
        lines.extend(listed(&differing));
    } else if code != 0 && !fails_without_lag {
        lines.push(format!("the command fails only with lag (exit code {code}); see its output"));
    }

    let suspects = patterns::suspects(&baseline.servers, &lagging.servers);
    for suspect in &suspects {
        lines.push(format!("suspect  {}", suspect.claim));
        lines.push(format!("         {}", suspect.example));
    }

    let verdict = if !suspects.is_empty() {
        CheckOutcome::Suspect
    } else if fails_without_lag {
        CheckOutcome::FailsWithoutLag
    } else if code != 0 || !differing.is_empty() {
        CheckOutcome::FailsWithLag
    } else if held.is_empty() || !gaps.is_empty() {
        CheckOutcome::Incomplete
    } else {
        CheckOutcome::Clean
    };

    if suspects.is_empty() && !held.is_empty() {
        lines.push("no write suggests a stale read".into());
    }
    Report { lines, verdict }
}

/// Why a part of the suite was not checked.
fn gaps(baseline: &Run, lagging: &Run) -> Vec<String> {
    let mut gaps = Vec::new();
    let usual = baseline.servers.len();
    let servers = lagging.servers.len();
    // Only for a passing run, because a failure may end the suite early.
    if (1..usual).contains(&servers) && lagging.ending.exit_code == 0 {
        gaps.push(format!("{usual} servers received writes without lag, but {servers} with it"));
    }
    if lagging.cached_packages > 0 {
        gaps.push("Go took results from its cache; pass -count=1 to go test".into());
    }
    if facts(baseline).chain(facts(lagging)).any(|fact| *fact == Fact::Truncated) {
        gaps.push("a server's record is truncated; run fewer tests at once".into());
    }
    gaps
}

fn facts(run: &Run) -> impl Iterator<Item = &Fact> {
    run.servers.iter().flatten()
}

fn failures_without_lag(baseline: &Run) -> Vec<String> {
    let code = baseline.ending.exit_code;
    if code == 0 {
        return Vec::new();
    }
    let mut lines =
        vec![format!("the command fails without lag (exit code {code}); see its output")];
    lines.extend(listed(&Vec::from_iter(&baseline.failed_tests)));
    lines
}

fn listed(tests: &[&String]) -> Vec<String> {
    let mut lines: Vec<_> = tests.iter().take(LISTED_MAX).map(|test| format!("  {test}")).collect();
    if tests.len() > LISTED_MAX {
        lines.push(format!("  and {} more", tests.len() - LISTED_MAX));
    }
    lines
}
