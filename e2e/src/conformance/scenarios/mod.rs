//! Scenarios: checks that are written in Rust or YAML, unlike the recorded cases.
//!
//! `upstream/scenarios.md` maps Kubernetes' conformance specs to the scenarios that follow them.
//!
//! `operations` reads each resource's kind, scope, verbs and subresources from discovery, and takes
//! a valid object from `e2e/data/conformance/samples.yaml`. A test fails if a stored resource that
//! this server serves by default has no sample.

mod checker;
mod fairness;
mod kubectl;
mod operations;
mod script;
#[cfg(test)]
mod spec_table;
mod validation;
mod watch;

use std::cell::LazyCell;

use self::checker::{Checker, Outcome, ScenarioStop};
use super::check::{Area, Check, CheckResult};
use super::subject::{Controllers, Setup, Subject, Version};
use super::{Plan, Progress};
use crate::error::Error;

/// Scenarios that run on one server, one after the other.
pub(super) struct Group {
    name: &'static str,
    pub(super) area: Area,
    setup: Setup,
    scenarios: fn() -> Result<Vec<Scenario>, Error>,
}

/// The plugin requires a namespace's default ServiceAccount, which kube-apiserver alone does not
/// create.
const NO_SERVICE_ACCOUNTS: Setup =
    Setup::with_flags(&["--disable-admission-plugins=ServiceAccount"]);

/// All groups.
pub(super) static GROUPS: [Group; 9] = [
    Group {
        name: "operations",
        area: Area::Operations,
        setup: NO_SERVICE_ACCOUNTS,
        scenarios: operations::scenarios,
    },
    Group {
        name: "fairness",
        area: Area::ApfEnforcement,
        // A request may wait in a queue for a quarter of the timeout. A minute is enough on a busy
        // machine.
        setup: Setup::with_flags(&["--request-timeout=4m"]),
        scenarios: || Ok(fairness::scenarios()),
    },
    Group {
        name: "borrowing",
        area: Area::ApfEnforcement,
        setup: Setup::with_flags(fairness::borrowing::FLAGS),
        scenarios: || Ok(fairness::borrowing::scenarios()),
    },
    Group {
        name: "validation",
        area: Area::DeclarativeValidation,
        setup: Setup::with_flags(&[]),
        scenarios: validation::scenarios,
    },
    Group {
        name: "beta-validation",
        area: Area::DeclarativeValidation,
        setup: Setup::with_flags(&[validation::SERVE_BETA_VERSIONS]),
        scenarios: validation::beta_scenarios,
    },
    Group {
        name: "controllers",
        area: Area::Controllers,
        setup: Setup { controllers: Controllers::Running, ..NO_SERVICE_ACCOUNTS },
        scenarios: || script::scenarios("controllers"),
    },
    Group {
        name: "admission",
        area: Area::Admission,
        setup: Setup::with_flags(&[]),
        scenarios: || script::scenarios("admission"),
    },
    Group {
        name: "objects",
        area: Area::Kinds,
        setup: NO_SERVICE_ACCOUNTS,
        scenarios: || script::scenarios("objects"),
    },
    Group {
        name: "commands",
        area: Area::Kubectl,
        setup: NO_SERVICE_ACCOUNTS,
        scenarios: || Ok(kubectl::scenarios()),
    },
];

type Steps = Box<dyn Fn(&Checker<'_>) -> Outcome>;

struct Scenario {
    name: String,
    needs: Needs,
    steps: Steps,
}

/// What a scenario needs besides a server.
#[derive(Debug, Clone, Copy)]
enum Needs {
    Nothing,
    /// At least this Kubernetes version.
    Since(Version),
    /// Exactly this Kubernetes version, from which its expectations were recorded.
    Exactly(Version),
    /// This project's server at this Kubernetes version, where it can serve the removed beta
    /// versions of the flowcontrol API.
    BetaVersions(Version),
    Kubectl,
}

impl Scenario {
    fn new(name: impl Into<String>, steps: impl Fn(&Checker<'_>) -> Outcome + 'static) -> Self {
        Self { name: name.into(), needs: Needs::Nothing, steps: Box::new(steps) }
    }

    fn needing(self, needs: Needs) -> Self {
        Self { needs, ..self }
    }
}

impl Group {
    pub(super) fn check(
        &self,
        subject: &Subject,
        plan: &Plan,
        progress: &Progress,
    ) -> Result<(), Error> {
        let mut scenarios = (self.scenarios)()?;
        scenarios.retain(|scenario| plan.selects(&self.check_name(scenario)));
        if scenarios.is_empty() {
            return Ok(());
        }

        let server = LazyCell::new(|| subject.start(self.setup));
        let checker = LazyCell::new(|| {
            server.as_ref().map(|server| Checker::new(subject, server.target(), plan.patience))
        });

        let decide = |scenario: &Scenario| {
            if let Some(why) = self.skip_reason(subject, scenario.needs) {
                return CheckResult::Skipped(why);
            }
            match checker.as_ref().map(&scenario.steps) {
                Ok(Ok(())) => CheckResult::Passed,
                Ok(Err(ScenarioStop::Failed(failure))) => CheckResult::Failed(vec![failure]),
                Ok(Err(ScenarioStop::Skipped(reason))) => CheckResult::Skipped(reason),
                Err(why) => CheckResult::server_did_not_start(why),
            }
        };

        let run = |scenario| Check::run(self.area, self.check_name(scenario), || decide(scenario));
        progress.add(self.name, scenarios.iter().map(run));
        Ok(())
    }

    pub(super) fn check_names(&self) -> Result<Vec<String>, Error> {
        Ok((self.scenarios)()?.iter().map(|scenario| self.check_name(scenario)).collect())
    }

    fn check_name(&self, scenario: &Scenario) -> String {
        format!("{}/{}", self.name, scenario.name)
    }

    /// Why a scenario cannot run; `None` if it can.
    fn skip_reason(&self, subject: &Subject, needs: Needs) -> Option<String> {
        if self.setup.controllers == Controllers::Running && !subject.has_controllers() {
            return Some("needs kube-controller-manager in the server's folder".to_owned());
        }
        match needs {
            Needs::Since(first) if subject.version < first => {
                Some(format!("needs an API that is newer than Kubernetes {}", subject.version))
            }
            Needs::Exactly(version) if subject.version != version => {
                Some(format!("recorded only from Kubernetes {version}"))
            }
            Needs::BetaVersions(version) if !subject.is_ours() || subject.version != version => {
                Some(format!("Kubernetes {} has no beta flowcontrol API", subject.version))
            }
            Needs::Kubectl if subject.kubectl.is_none() => {
                Some("needs any kubectl on the PATH or in $KUBECTL".to_owned())
            }
            _ => None,
        }
    }
}
